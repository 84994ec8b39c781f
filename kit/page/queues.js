// What waits for support: players' reports, and purchases that were refused although a shop has confirmed them.

import { badge, button, card, count, h, problem, refreshAll, replace, time } from "../../page.js";
import { allowSandbox, assign, closeReport, removeMessage } from "./forms.js";
import { ask, detail, list, playerLink, words } from "./parts.js";

/** The rows of a full page. */
const PAGE_ROWS = 20;

/** @typedef {import("./forms.js").Subject["onDone"]} OnDone */

/** @param {{id: number}[]} rows */
const next = (rows) => `${rows[PAGE_ROWS - 1]?.id ?? ""}`;

/** Both lists, as far as the game has chat and a shop. */
export function queues() {
  const [status, lists] = [h("div", { role: "status" }), h("div", { class: "content" })];
  /** @type {OnDone} */
  const onDone = (outcome) => {
    replace(status, outcome && h("p", { class: "note good" }, outcome));
    refreshAll();
  };
  const show = async () => {
    const [open, page] = await Promise.all([
      ask("reports", { after: null }),
      ask("refused", { text: null, before: null }),
    ]);
    replace(lists, [
      !!open && card("Reports", reports(onDone)),
      !!page && refusedCard({ user: "", name: "everybody", onDone }, page.counts),
    ]);
  };
  show().catch((error) => replace(lists, problem(error)));
  return [status, lists];
}

/** @param {OnDone} onDone */
function reports(onDone) {
  const load = async (/** @type {string} */ token) => {
    const rows = (await ask("reports", { after: token ? +token : null })) ?? [];
    return { rows, next: next(rows) };
  };
  return list(load, {
    key: ({ id }) => id,
    empty: "No open reports.",
    columns: [
      ["Player", ({ user, name, at_ms }) => [playerLink(user, name ?? user), detail(time(at_ms))], "wide"],
      ["Reason", ({ reason, by }) => [reason, detail(!!by && playerLink(by, "Open the reporter"))], "wide"],
      ["Messages", evidence, "wide"],
      ["Action", (report) => reportButtons(report, onDone), "number"],
    ],
  });
}

/** Oldest first, with the reported one in bold. @param {Desk.Report} report */
const evidence = ({ messages, message_id }) =>
  messages.toReversed().map(({ id, text }) => h("div", {}, id === message_id ? h("b", {}, text) : text));

/** @param {Desk.Report} report @param {OnDone} onDone */
function reportButtons({ id, user, name, message_id, is_removed }, onDone) {
  const subject = { user, name: name ?? user, onDone };
  const remove = button("Remove message", () => removeMessage(subject, id), { "aria-label": `Remove message ${id}` });
  const close = button("Close", () => closeReport(subject, id), { "aria-label": `Close report ${id}` });
  return h("span", { class: "desk-row" }, is_removed ? badge("removed") : message_id !== null && remove, close);
}

/** @param {import("./forms.js").Subject} subject with an empty user for everybody @param {Desk.Amounts} counts */
export function refusedCard(subject, counts = {}) {
  const causes = Object.entries(counts).map(([cause, n]) => badge(`${words(cause)}: ${count(n)}`));
  const sandbox = button("Allow sandbox", () => allowSandbox(subject));
  const tools = h("div", { class: "desk-row desk-tools" }, sandbox, causes);
  return card("Refused purchases", [tools, refused(subject.user || null, subject.onDone)]);
}

/** @param {string | null} text a user or a receipt @param {OnDone} onDone */
function refused(text, onDone) {
  const load = async (/** @type {string} */ token) => {
    const rows = (await ask("refused", { text, before: token ? +token : null }))?.refused ?? [];
    return { rows, next: next(rows) };
  };
  return list(load, {
    key: ({ id }) => id,
    empty: "No genuine purchase was refused.",
    columns: [
      ["Player", ({ user, at_ms }) => [user ? playerLink(user) : "A notification", detail(time(at_ms))], "wide"],
      ["Purchase", ({ shop, product, receipt }) => [product, detail(`${words(shop)} ${receipt}`)], "wide"],
      ["Why", (it) => [it.message, detail(`${words(it.cause)}, ${count(it.count)} ×`)], "wide"],
      ["Action", (it) => creditButton(it, onDone), "number"],
    ],
  });
}

/** @param {Desk.Refused} row @param {OnDone} onDone */
function creditButton(row, onDone) {
  const { user, is_assignable, receipt } = row;
  if (!user || !is_assignable) return "";
  return button("Credit", () => assign({ user, name: user, onDone }, row), { "aria-label": `Credit ${receipt}` });
}
