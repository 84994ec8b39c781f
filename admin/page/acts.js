// Everything that changes the cluster. Each act opens a dialog, and runs only when it is confirmed there.

import { CallError, NoAnswer, ask, newId, session } from "./api.js";
import { byId, h, replace, visible } from "./dom.js";
import { grainText } from "./format.js";
import { refreshAll } from "./panels.js";
import { button, card, empty, field, json, note, problem, select } from "./widgets.js";

/** How long one request waits for a write. The same operation id then waits on. */
const WAIT_MS = "4000";

/** A button for callers who may operate. @param {string} text @param {string} subject @param {() => unknown} action */
export function operatorButton(text, subject, action) {
  const title = !session.mayOperate() && "This needs the permission operate.";
  return button(text, !title && action, { title, "aria-label": visible(`${text} ${subject}`) });
}

/** @param {Admin.NodeState} target @param {Admin.NodeState[]} all */
export function drainButton({ id, name, state, isSetAside }, all) {
  // The audit shows what is sent, and people know nodes by name.
  const node = all.some((other) => other.name === name && other.id !== id) ? id : name;
  return state === "draining" || isSetAside
    ? writeButton("Undrain", name, (options) => ask("UndrainNode", { node, options }))
    : writeButton("Drain", name, (options) => ask("DrainNode", { node, options }));
}

/** Retries one parked message of a grain, or all. @param {Admin.GrainName} [name] @param {string} [id] */
export function retryButton(name, id) {
  const subject = `${id ?? "parked messages"} of ${grainText(name)}`;
  return writeButton(id ? "Retry" : "Retry all", subject, (options) =>
    ask("RetryMessages", { filter: { ...name, id }, options }),
  );
}

/** Force needs the permission destroy, so only `milletctl` has it. @param {Admin.StoredTask} task */
export function taskButtons({ grain, id, name }) {
  const [task, subject] = [{ grain, id }, `task ${name} of ${grainText(grain)}`];
  return [
    writeButton("Retry", subject, (options) => ask("RetryTask", { task, options })),
    writeButton("Cancel", subject, (options) => ask("CancelTask", { task, options }), "Cancel the task"),
  ];
}

/** @param {Admin.GrainName} name */
export function callButton(name) {
  const prepare = async () => {
    const { methods } = await ask("ListMethods", { type: name.type });
    if (!methods.length) throw new Error(`${name.type} takes no calls from outside the cluster.`);
    methods.sort((a, b) => +b.outside - +a.outside);
    const [method, input] = [
      select(
        "method",
        methods.map(({ name }) => [name]),
      ),
      h("textarea", { rows: 6, spellcheck: "false" }),
    ];
    const drafts = methods.map((of) =>
      JSON.stringify(Object.fromEntries(of.arguments.map((name) => [name, null])), null, 2),
    );
    input.value = drafts[0];
    input.oninput = () => (drafts[method.selectedIndex] = input.value);
    method.onchange = () => (input.value = drafts[method.selectedIndex]);
    /** A call whose outcome is unknown is repeated under its id, so that a `#[once]` method runs once. */
    const ids = new Map();
    const run = async () => {
      const [request, call] = [{ name, method: method.value, argumentsJson: input.value }, method.value + input.value];
      const id = ids.get(call) ?? newId();
      try {
        const { resultJson } = await ask("CallGrain", request, { "millet-request-id": id });
        ids.delete(call);
        return json(resultJson);
      } catch (error) {
        if (error instanceof CallError && error.hasRun) ids.delete(call);
        else ids.set(call, id);
        throw error;
      }
    };
    return { content: [field("Method", method), field("Arguments, as JSON", input)], run, repeats: true };
  };
  return operatorButton("Call", grainText(name), () => dialog("Call", grainText(name), prepare));
}

/**
 * Shows the plan of a dry run first.
 * @param {string} verb @param {string} subject
 * @param {(options: Sparse<Admin.WriteOptions>) => Promise<{result?: Admin.WriteResult}>} write
 * @param {string} [consent] the text of the button that confirms, if the verb alone could mislead
 */
function writeButton(verb, subject, write, consent) {
  const prepare = async () => {
    const [plan, operationId] = [await write({ dryRun: true }), newId()];
    const run = async () => {
      for (;;) {
        const { result } = await write({ operationId, timeoutMs: WAIT_MS });
        if (result?.done) return h("p", { class: "note good" }, `Done: ${result.steps.join("; ")}`);
      }
    };
    const steps = plan.result?.steps.map((step) => h("li", {}, step));
    return { content: [h("p", {}, "This is the plan:"), h("ul", {}, steps)], run, repeats: false };
  };
  return operatorButton(verb, subject, () => dialog(verb, subject, prepare, consent));
}

/**
 * @param {string} verb @param {string} subject
 * @param {() => Promise<{content: Content, run: () => Promise<Content>, repeats: boolean}>} prepare
 */
async function dialog(verb, subject, prepare, consent = verb) {
  const [body, outcome] = [h("div", { class: "content" }, empty("Loading…")), h("div", { role: "status" })];
  const [close, confirm] = [button("Close", () => element.close()), button(consent, false, { class: "primary" })];
  const title = h("h2", { id: "act" }, `${verb} ${subject}`);
  /** @type {HTMLDialogElement} */
  const element = h("dialog", { "aria-labelledby": "act" }, title, body, outcome, h("footer", {}, close, confirm));
  const section = document.activeElement?.closest("section");
  element.onclose = () => {
    element.remove();
    if (document.activeElement === document.body) section?.focus();
  };
  document.body.append(element);
  element.showModal();
  const act = await prepare().catch((error) => replace(body, problem(error)));
  if (!act) return;
  replace(body, act.content);
  body.querySelector("select")?.focus();
  confirm.ariaDisabled = "false";
  // A held key or a double click must not call twice.
  confirm.onkeydown = (event) => !(event.repeat && event.key === "Enter");
  confirm.onclick = async (event) => {
    if (confirm.ariaDisabled === "true" || event.detail > 1) return;
    confirm.ariaDisabled = "true";
    replace(outcome, note("Under way. It goes on if you close this."));
    try {
      replace(outcome, await act.run());
      confirm.ariaDisabled = `${!act.repeats}`;
    } catch (error) {
      replace(outcome, [
        problem(error),
        error instanceof NoAnswer && note("It may have taken effect. Look before you repeat it."),
      ]);
      confirm.ariaDisabled = "false";
    }
    if (!element.isConnected) report(`${verb} ${subject}`, outcome);
    refreshAll();
  };
}

/** Shows the outcome of an act whose dialog was closed. @param {string} title @param {Content} outcome */
function report(title, outcome) {
  const element = card(
    title,
    h(
      "div",
      { class: "pager" },
      button("Dismiss", () => element.remove()),
    ),
    outcome,
  );
  byId("outcomes").append(element);
}
