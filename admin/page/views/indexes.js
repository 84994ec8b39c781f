// Indexes: all of them with their phases, and a query of one.

import { ask } from "../api.js";
import { h } from "../dom.js";
import { count, lastWord, time } from "../format.js";
import { paged, panel } from "../panels.js";
import { badge, card, field, filters, grainLink, heading, json, link, select, table } from "../widgets.js";

const ORDERS = [
  ["", "Lowest first"],
  ["reverse", "Highest first"],
];
/** @type {Record<string, Tone | undefined>} */
const TONES = { ready: "good", filling: "warn", repairing: "warn" };

/** @type {View} */
export function indexes() {
  const list = panel(3000, async () =>
    table((await ask("ListIndexes", {})).indexes, {
      key: (row) => [row.index, row.state],
      empty: "No grain type has an index.",
      columns: [
        ["Index", ({ index }) => index && link(index.name, "index", { ...index, version: `${index.version}` })],
        ["Phase", (row) => badge(lastWord(row.phase), TONES[lastWord(row.phase)])],
        ["Type", (row) => row.index?.type],
        ["Version", (row) => `${row.index?.version}`, "number"],
        ["State", (row) => row.state],
        ["Unique", (row) => row.isUnique && "yes"],
        ["Last in use", (row) => time(row.usedMs)],
        ["Progress", progress, "wide"],
      ],
    }),
  );
  return [heading("Indexes", "An index answers only while it is ready."), card("Indexes", list)];
}

/** @type {View} */
export function index({ type = "", name = "", version, key, from, to, order }) {
  /** @param {string} name @param {string} [value] */
  const input = (name, value, type = "text") => h("input", { name, value, type });
  const query = {
    index: { type, name, version: version ? +version : undefined },
    from: bound(key ?? from),
    to: bound(key ?? to),
    isReverse: order === "reverse",
  };
  const load = async (/** @type {string} */ cursor) => {
    if (key && (from || to)) throw new Error("Give either a key, or From and To.");
    const { entries, nextCursor } = await ask("QueryIndex", { ...query, cursor });
    return { rows: entries, next: nextCursor };
  };
  const entries = paged(load, {
    key: (row) => [row.keyJson, row.grainKey, row.rowJson],
    empty: "No entry matches.",
    columns: [
      ["Key", (row) => json(row.keyJson, false), "wide"],
      ["Grain", (row) => grainLink({ type, key: row.grainKey }), "wide"],
      ["Row", (row) => row.rowJson && json(row.rowJson, false), "wide"],
      ["Projection", (row) => row.shownJson !== "null" && json(row.shownJson, false), "wide"],
    ],
  });
  return [
    heading(`Index ${name}`, `Of ${type}. A key is written as 100, ada, or [7,"ada"]. A query activates no grain.`),
    filters(
      "index",
      Object.entries({ type, name, version }).map(([name, value]) => input(name, value, "hidden")),
      field("Key", input("key", key)),
      field("From", input("from", from)),
      field("To", input("to", to)),
      field("Order", select("order", ORDERS, order)),
    ),
    card("Entries", entries),
  ];
}

/** Reads a key as `milletctl` does. It parses no number, so that large ones stay exact. @param {string} [typed] */
function bound(typed) {
  if (!typed) return undefined;
  if (typed.startsWith("[")) return { keyJson: typed };
  return { keyJson: /^"|^(0|-?[1-9]\d*)$/.test(typed) ? `[${typed}]` : JSON.stringify([typed]) };
}

/** @param {Admin.IndexStatus} row @returns {Content} */
function progress({ index, phase, readCount, reachedKey, markedKeys }) {
  const grain = (/** @type {string} */ key) => grainLink({ type: index?.type ?? "", key });
  if (lastWord(phase) === "repairing") return ["Lacks ", grain(markedKeys[0]), markedKeys.length > 1 && " and others"];
  if (lastWord(phase) !== "filling") return false;
  return [`${count(readCount)} values read`, reachedKey !== undefined && [", up to ", grain(reachedKey)]];
}
