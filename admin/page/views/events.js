// What happens in the cluster, and what operators have asked of this node.

import { ask } from "../api.js";
import { h } from "../dom.js";
import { lastWord, time } from "../format.js";
import { paged, panel } from "../panels.js";
import { address, badge, card, heading, table } from "../widgets.js";

/** The many events of shards and leases would push these out of the list. */
const RARE_KINDS = ["session", "leader", "member"];
const AUDIT_ROWS = 50;

/** @type {View} */
export function events({ kind = "" }) {
  const kinds = (kind ? [kind] : RARE_KINDS).map((name) => `EVENT_KIND_${name.toUpperCase()}`);
  const tabs = ["", ...RARE_KINDS, "shard", "lease"].map((name) =>
    h(
      "a",
      { href: address("events", { kind: name }), "aria-current": name === kind },
      name ? `${name}s` : "nodes and members",
    ),
  );
  return [
    heading("Events", "The newest 200, as they come."),
    h("nav", { class: "tabs", "aria-label": "Kinds of events" }, tabs),
    card(
      "Events",
      panel(1000, async () => table((await ask("ListEvents", { kinds })).events.reverse(), EVENTS)),
    ),
  ];
}

/** @type {View} */
export function audit() {
  const load = async (/** @type {string} */ token) => {
    const [{ operations }, end] = [await ask("ListOperations", {}), +token + AUDIT_ROWS];
    return { rows: operations.reverse().slice(+token, end), next: end < operations.length ? `${end}` : "" };
  };
  return [
    heading("Audit", "What the console and milletctl have asked of this node. Each node keeps its own record."),
    card("Operations", paged(load, OPERATIONS)),
  ];
}

/** @type {Listing<Admin.Event>} */
const EVENTS = {
  key: (row) => [row.revision, row.index],
  empty: "No such event yet.",
  columns: [
    ["Time", (row) => time(row.timeMs)],
    ["Kind", (row) => lastWord(row.kind)],
    ["Event", ({ what }) => badge(what, /ended|expired|lost|draining|revoking/.test(what) ? "warn" : "plain")],
    ["Subject", (row) => row.subject, "wide"],
    ["Node", (row) => row.nodeName],
    ["Details", (row) => row.why, "wide"],
    ["Revision", (row) => row.revision, "number"],
  ],
};

/** @type {Listing<Admin.OperationRecord>} */
const OPERATIONS = {
  key: (row) => row.operationId,
  empty: "Nothing was asked since this node started.",
  columns: [
    ["Time", (row) => time(row.timeMs)],
    ["From", (row) => row.from],
    ["Method", (row) => row.method],
    ["Request", (row) => h("code", {}, row.request), "wide"],
    ["Outcome", ({ outcome }) => (outcome === "ok" ? badge("ok", "good") : outcome || "under way"), "wide"],
  ],
};
