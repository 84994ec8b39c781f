// A player's lists that have pages: the ledger, the purchases, and what the staff has changed.

import { badge, button, count, h, time } from "../../page.js";
import { refund, reverse } from "./forms.js";
import { amountsText, ask, changes, detail, list, playerLink, words } from "./parts.js";

/** The rows of a full page of a ledger or of purchases, and of the audit log. */
const [PAGE_ROWS, PAGE_RECORDS] = [20, 50];

/** @param {string} user @param {string} token */
const paging = (user, token) => ({ user, before: token ? +token : null });
/** @param {number | undefined} id that of a full page's last row */
const after = (id) => (id && id > 1 ? `${id}` : "");

/** @param {import("./forms.js").Subject} subject */
export function ledger(subject) {
  const load = async (/** @type {string} */ token) => {
    const { entries, names } = await ask("ledger", paging(subject.user, token));
    const rows = entries.map((entry) => {
      const party = entry.counterpart?.user ?? entry.memo.party ?? "";
      return { ...entry, party, name: Object.hasOwn(names, party) ? names[party] : entry.counterpart?.user };
    });
    return { rows, next: after(rows[PAGE_ROWS - 1]?.id) };
  };
  return list(load, {
    key: ({ id }) => id,
    empty: "This wallet has no entries.",
    columns: [
      ["No.", ({ id }) => count(id), "number"],
      ["Time", ({ at_ms }) => time(at_ms)],
      ["Cause", (entry) => [cause(entry), detail(entry.memo.note)], "wide"],
      ["With", ({ party, name }) => (name ? playerLink(party, name) : party), "wide"],
      ["Change", ({ change, balance }) => [changes(change), detail(`leaves ${amountsText(balance)}`)], "wide"],
      ["Action", (entry) => reverseButton(subject, entry, entry.name), "number"],
    ],
  });
}

/** @param {Desk.Entry} entry */
function cause({ memo, reverses = [] }) {
  if (!reverses.length) return words(memo.cause);
  return `${words(memo.cause)} of ${reverses.length > 1 ? `${reverses.length} entries` : `no. ${reverses[0]}`}`;
}

/** @param {import("./forms.js").Subject} subject @param {Desk.Entry} entry @param {string} [partner] */
function reverseButton(subject, entry, partner) {
  if (entry.reversed_by) return badge(`reversed by no. ${entry.reversed_by}`);
  if (entry.shop) return badge("see purchases");
  if (entry.reverses?.length && entry.memo.cause === "reinstatement") return badge("final");
  return button("Reverse", () => reverse(subject, entry, partner), { "aria-label": `Reverse no. ${entry.id}` });
}

/** @param {import("./forms.js").Subject} subject */
export function purchases(subject) {
  const load = async (/** @type {string} */ token) => {
    const rows = await ask("purchases", paging(subject.user, token));
    return { rows, next: after(rows[PAGE_ROWS - 1]?.number) };
  };
  return list(load, {
    key: ({ number }) => number,
    empty: "No purchases.",
    columns: [
      ["Time", ({ at_ms }) => time(at_ms)],
      ["Product", ({ quantity, product }) => `${count(quantity)} × ${product}`, "wide"],
      ["Shop", ({ shop, is_sandbox }) => [words(shop), " ", is_sandbox && badge("sandbox", "warn")]],
      ["Receipt", ({ receipt }) => h("code", {}, receipt), "wide"],
      ["Goods", ({ goods }) => changes(goods), "wide"],
      ["Action", (purchase) => refundButton(subject, purchase), "number"],
    ],
  });
}

/** @param {import("./forms.js").Subject} subject @param {Desk.Purchase} purchase */
function refundButton(subject, purchase) {
  const [all, refunded] = [amountsText(purchase.goods), amountsText(purchase.refunded)];
  if (all === refunded) return badge("refunded");
  return [
    button("Take back", () => refund(subject, purchase), { "aria-label": `Take back purchase ${purchase.number}` }),
    refunded && detail(`${refunded} refunded`),
  ];
}

/** @param {string} user */
export function history(user) {
  const load = async (/** @type {string} */ token) => {
    const records = await ask("history", paging(user, token));
    return { rows: records.filter(({ act }) => act.kind !== "inspect"), next: after(records[PAGE_RECORDS - 1]?.id) };
  };
  return list(load, {
    key: ({ id }) => id,
    empty: "Nobody has changed anything.",
    columns: [
      ["Record", ({ id }) => count(id), "number"],
      ["Time", ({ at_ms }) => time(at_ms)],
      [
        "By",
        ({ by, token }) => [token || by.operator, !!token && token !== by.operator && detail(`for ${by.operator}`)],
      ],
      ["Change", (record) => [change(record, user), " ", !record.is_done && badge("under way", "warn")], "wide"],
      ["Reason", ({ by }) => by.reason, "wide"],
    ],
  });
}

/** @param {Desk.AuditRecord} record @param {string} shown the user of this page @returns {Content} */
function change({ act, user, at_ms }, shown) {
  if (user && user !== shown) return playerLink(user, `Reverse a trade: the partner's no. ${act.entry}`);
  const end = act.seconds && `until ${time(Math.min(at_ms + 1000 * +act.seconds, Date.UTC(9999, 11)))}`;
  const object = act.goods ? amountsText(act.goods) : act.entry ? `no. ${act.entry}` : act.name && `to ${act.name}`;
  return `${words(act.kind)} ${object ?? end ?? act.receipt ?? act.letter?.subject ?? ""}`;
}
