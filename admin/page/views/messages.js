// The stored messages of sends: the grains that have parked ones, and one grain's inbox.

import { retryButton } from "../acts.js";
import { ask, session } from "../api.js";
import { count, time } from "../format.js";
import { paged } from "../panels.js";
import { badge, card, empty, grainLink, heading, json } from "../widgets.js";

const PAGE_ROWS = 50;

/** @type {View} */
export const parked = () => [
  heading("Parked messages", "Sends that have failed too often. Open a grain to see why, or to retry a single one."),
  card("Inboxes", inboxes({ parked: true }, "No message is parked.")),
];

/** @param {Admin.GrainName} name */
export function inbox(name) {
  if (!session.mayOperate()) {
    return [inboxes(name, "The inbox is empty."), empty("Reading messages needs the permission operate.")];
  }
  const load = async (/** @type {string} */ token) => {
    const { messages, nextToken } = await ask("ShowInbox", { name, token });
    return { rows: messages.slice(0, PAGE_ROWS), next: messages[PAGE_ROWS]?.id ?? nextToken };
  };
  return paged(load, {
    key: (row) => row.id,
    empty: "The inbox is empty.",
    columns: [
      ["State", (row) => badge(row.state, row.state === "parked" ? "bad" : "plain")],
      ["Due or parked", (row) => time(+row.parkedMs || row.dueMs)],
      ["Sender", (row) => grainLink(row.sender), "wide"],
      ["Method", (row) => row.method],
      [
        "Arguments",
        (row) => [!row.argumentsJson && badge("base64"), json(row.argumentsJson || row.arguments, false)],
        "wide",
      ],
      ["Reason", (row) => row.reason, "wide"],
      ["Action", (row) => row.state === "parked" && retryButton(name, row.id), "number"],
    ],
  });
}

/** @param {Sparse<Admin.ListInboxesRequest>} filter @param {string} empty */
function inboxes(filter, empty) {
  const load = async (/** @type {string} */ token) => {
    const { inboxes, nextToken } = await ask("ListInboxes", { ...filter, token });
    return { rows: inboxes, next: nextToken };
  };
  return paged(load, {
    key: (row) => row.name,
    empty,
    columns: [
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["Parked", (row) => badge(count(row.parked), +row.parked ? "bad" : "plain"), "number"],
      ["Due", (row) => count(row.due), "number"],
      ["Timed", (row) => count(row.timed), "number"],
      ["Action", (row) => +row.parked > 0 && retryButton(row.name), "number"],
    ],
  });
}
