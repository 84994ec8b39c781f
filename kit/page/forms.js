// The forms that change a player. Each asks for a reason, and sends one order under one id, however often it is tried.

import { CallError, button, facts, field, form, h, newId, note, problem, replace, select } from "../../page.js";
import { ask, changes, words } from "./parts.js";

/** @typedef {{user: string, name: string, onDone: (outcome?: string) => void}} Subject */
/** @typedef {{id: string, values: Record<string, string>}} Attempt */

const DAY_S = 86_400;
const TIMES = {
  "1 hour": 3600,
  "1 day": DAY_S,
  "7 days": 7 * DAY_S,
  "30 days": 30 * DAY_S,
  "100 years": 36_525 * DAY_S,
};
const DEBT = "Goods that are spent already become a debt.";
const UNSETTLED = "This may have taken effect. Try again to find out: it counts only once.";

/** @param {string} label @param {string} name @param {Attributes} [more] */
const input = (label, name, more) => field(label, h("input", { name, required: true, ...more }));

/** @param {Subject} subject @param {string[]} kinds those to suggest */
export function grant(subject, kinds) {
  const options = kinds.map((value) => h("option", { value }));
  const content = [
    input("Kind of goods", "kind", { list: "desk-kinds", maxlength: 64 }),
    h("datalist", { id: "desk-kinds" }, options),
    input("Amount", "amount", { inputmode: "numeric", pattern: "[1-9][0-9]*", title: "A whole number above 0" }),
  ];
  open(subject, "Grant", `goods to ${subject.name}`, content, ({ kind, amount }) => {
    if (!Number.isSafeInteger(+amount)) throw new Error("An amount must stay below 2^53.");
    return { grant: { [kind.trim()]: +amount } };
  });
}

/** @param {Subject} subject @param {Desk.Entry} entry @param {string} [partner] the other player's name */
export function reverse(subject, { id, change, memo, counterpart }, partner) {
  const content = [
    facts({ [subject.name]: changes(change, -1n), ...(counterpart && { [`${partner} (partner)`]: changes(change) }) }),
    counterpart
      ? h("p", {}, `Both wallets change together. ${DEBT}`)
      : note(`Only this wallet changes. If another player took part, reverse that side too. ${DEBT}`),
  ];
  open(subject, "Reverse", `no. ${id} (${words(memo.cause)})`, content, () => ({ reverse: id }), id);
}

/** @param {Subject} subject @param {Desk.Purchase} purchase */
export function refund(subject, { number, shop, receipt, product }) {
  const content = h("p", {}, `${subject.name} loses its goods. Only the shop can return the money. ${DEBT}`);
  open(subject, "Take back", product, content, () => ({ refund: { shop, receipt } }), number);
}

/** @param {Subject} subject @param {Desk.Refused} refused */
export function assign(subject, { id, shop, receipt, product }) {
  const content = h("p", {}, "If another account has this purchase, it loses what it has left of it, and only that moves.");
  open(subject, "Credit", `${product} to ${subject.name}`, content, () => ({ assign: { shop, receipt } }), id);
}

/** @param {Subject} subject with an empty user for everybody */
export function allowSandbox(subject) {
  const times = Object.entries(TIMES).filter(([, seconds]) => seconds <= 30 * DAY_S);
  const content = [
    h("p", {}, "Sandbox purchases cost nothing. This replaces the earlier permit, so 0 purchases end it."),
    field("Length", select("seconds", times.map(([text, seconds]) => [`${seconds}`, text]), `${7 * DAY_S}`)),
    input("Purchases in all", "count", { type: "number", min: 0, max: 200, value: 20 }),
  ];
  open(subject, "Allow sandbox", `for ${subject.name}`, content, ({ seconds, count }) => ({
    allow_sandbox: { seconds: +seconds, count: +count },
  }));
}

/** @param {Subject} subject @param {number} report */
export function removeMessage(subject, report) {
  const content = h("p", {}, "It leaves the history of all readers. The report keeps its copy.");
  open(subject, "Remove", `the message of ${subject.name}`, content, () => ({ remove_message: report }), report);
}

/** @param {Subject} subject @param {number} report */
export function closeReport(subject, report) {
  const content = h("p", {}, "The report and its copies of messages are deleted.");
  open(subject, "Close report", `about ${subject.name}`, content, () => ({ close_report: report }), report);
}

/** @param {Subject} subject */
export function rename(subject) {
  const content = [h("p", {}, "Other players see the new name. The login name stays."), input("New name", "name")];
  open(subject, "Rename", subject.name, content, ({ name }) => ({ rename: name.trim() }));
}

/** @param {Subject} subject */
export function ban(subject) {
  const times = Object.entries(TIMES).map(([text, seconds]) => [`${seconds}`, text]);
  const content = [
    field("Length", select("seconds", times, `${DAY_S}`)),
    input("Message to the player", "message", { required: false, maxlength: 256 }),
  ];
  open(subject, "Ban", subject.name, content, ({ seconds, message }) => ({ ban: { seconds: +seconds, message } }));
}

/** @param {Subject} subject */
export const unban = (subject) => open(subject, "Lift ban", `of ${subject.name}`, [], () => "unban");

/**
 * An attempt without an answer stays in the tab's storage. The form then opens with it, also after a reload.
 * @param {Subject} subject @param {string} verb @param {string} object @param {Content} content
 * @param {(values: Record<string, string>) => Desk.Order} orderOf
 * @param {number} row tells the forms of one list apart
 */
function open({ user, onDone }, verb, object, content, orderOf, row = 0) {
  const key = JSON.stringify(["desk", user, verb, row]);
  /** @type {Attempt | null} */
  let attempt = JSON.parse(sessionStorage.getItem(key) ?? "null");
  const fields = h("fieldset", {}, content, input("Reason, for the audit log", "reason", { maxlength: 300 }));
  const [outcome, confirm] = [h("div", { class: "content" }), h("button", { class: "primary" }, verb)];
  const [discard, close] = [
    button("Discard attempt", () => (keep(null), end())),
    button("Close", () => dialog.close()),
  ];
  const body = form(submit, fields, outcome, h("footer", {}, discard, close, confirm));
  const title = h("h2", { id: "desk-form" }, `${verb} ${object}`);
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { class: "desk-form", "aria-labelledby": "desk-form" }, title, body);

  /** @param {Attempt | null} next */
  function keep(next) {
    attempt = next;
    if (next) sessionStorage.setItem(key, JSON.stringify(next));
    else sessionStorage.removeItem(key);
  }

  /** @param {Content} trouble */
  function show(trouble) {
    [fields.disabled, discard.hidden, confirm.ariaDisabled] = [!!attempt, !attempt, "false"];
    replace(confirm, attempt ? "Try again" : verb);
    replace(outcome, [trouble, !!attempt && note(UNSETTLED)]);
    // A form that was closed meanwhile comes back, so that no failure is missed.
    if (!dialog.open) document.body.appendChild(dialog).showModal();
    if (attempt) confirm.focus();
  }

  /** @param {string} [text] */
  function end(text) {
    dialog.close();
    onDone(text);
  }

  /** @param {Record<string, string>} typed */
  async function submit(typed) {
    if (confirm.ariaDisabled === "true") return;
    confirm.ariaDisabled = "true";
    try {
      const { id, values } = attempt ?? { id: newId(), values: typed };
      const order = orderOf(values);
      keep({ id, values });
      confirm.focus();
      fields.disabled = true;
      const record = await ask("submit", { id, user, reason: values.reason, order });
      keep(null);
      end(`${record.is_done ? "Done" : "Under way"}: ${verb} ${object}. This is audit record ${record.id}.`);
    } catch (error) {
      if (error instanceof CallError && error.isRefusal) keep(null);
      show(problem(error));
    }
  }

  for (const [name, value] of Object.entries(attempt?.values ?? {})) {
    Object.assign(fields.elements.namedItem(name) ?? {}, { value });
  }
  dialog.onclose = () => dialog.open || dialog.remove();
  show([]);
}
