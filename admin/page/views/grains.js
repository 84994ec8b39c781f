// Lists of active or stored grains. The nodes search and page them.

import { ask, status } from "../api.js";
import { h } from "../dom.js";
import { byType, count, duration } from "../format.js";
import { paged } from "../panels.js";
import { badge, card, empty, field, filters, grainLink, heading, note, select } from "../widgets.js";

const PAGE_ROWS = 50;
const LISTS = [
  ["", "Active"],
  ["mailbox", "Fullest mailboxes"],
  ["running", "Longest turns"],
  ["quarantined", "In quarantine"],
  ["stored", "Stored"],
];

/** @type {View} */
export function grains({ list = "", type, node, key }) {
  const types = choice("type", type, (cluster) => cluster.types.toSorted(byType).map((row) => row.type));
  const nodes = choice("node", node, (cluster) => cluster.nodes.map((row) => row.name).sort());
  const search = h("input", { name: "key", type: "search", value: key });
  return [
    heading("Grains", "Looking at a grain does not activate it."),
    filters(
      "grains",
      field("Key contains", search),
      field("Type", types),
      field("Node", nodes),
      field("List", select("list", LISTS, list)),
    ),
    list === "stored" &&
      (key || node) &&
      note("Stored grains are filtered by type only. To open one, type TYPE/KEY at the top."),
    card("Grains", list === "stored" ? stored(type) : active(list, { type, node }, key)),
  ];
}

/** @param {Admin.GrainState} grain */
export const phase = ({ phase }) =>
  badge(phase, phase === "quarantined" ? "bad" : phase === "running" ? "good" : "plain");

/** @param {Admin.GrainState} grain */
export const turn = ({ running, runningMs }) => running && `${running}, for ${duration(runningMs)}`;

/** @param {string} name @param {string | undefined} chosen @param {(cluster: Admin.GetStatusResponse) => string[]} values */
export function choice(name, chosen, values, none = "All") {
  const element = select(name, [["", none], ...(chosen ? [[chosen]] : [])], chosen);
  status().then(
    (cluster) => values(cluster).forEach((value) => value !== chosen && element.add(h("option", { value }, value))),
    () => element.add(h("option", { disabled: true }, "The others could not be loaded")),
  );
  return element;
}

/** @param {string} list @param {Sparse<Admin.GrainFilter>} where @param {string} [keyContains] */
function active(list, where, keyContains) {
  const [byMailbox, byTurn] = [list === "mailbox", list === "running"];
  const order = byMailbox || byTurn ? `GRAIN_ORDER_${list.toUpperCase()}` : undefined;
  const filter = { ...where, mailbox: +byMailbox, runningMs: `${+byTurn}`, quarantined: list === "quarantined" };
  const load = async (/** @type {string} */ token) => {
    const page = await ask("SearchGrains", { keyContains, list: { filter, order, page: { size: PAGE_ROWS, token } } });
    return { rows: page.grains, next: page.nextToken, missing: page.missing };
  };
  return paged(load, {
    key: (row) => row.name,
    empty: "No grain matches.",
    columns: [
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["Node", (row) => row.nodeName],
      ["Phase", phase],
      ["Turn", turn],
      ["Mailbox", (row) => count(row.mailbox), "number"],
      ["Idle for", (row) => duration(row.idleMs), "number"],
    ],
  });
}

/** @param {string} [type] */
function stored(type) {
  if (!type) return empty("Choose a type to list its stored grains.");
  const load = async (/** @type {string} */ token) => {
    const page = await ask("ListStored", { type, page: { size: PAGE_ROWS, token } });
    return { rows: page.grains, next: page.nextToken, missing: page.skippedStores };
  };
  return paged(load, {
    key: (row) => row.name,
    empty: "No grain of this type has stored anything.",
    columns: [
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["States and tables", (row) => row.states.join(", "), "wide"],
    ],
  });
}
