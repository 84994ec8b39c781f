// One grain: its activation, errors, states, tables, reminders, tasks, timeline, inbox and lease history.

import { callButton, operatorButton } from "../acts.js";
import { ask, newId, status } from "../api.js";
import { h, replace } from "../dom.js";
import { count, duration, grainText, time } from "../format.js";
import { paged, panel, refreshAll } from "../panels.js";
import { badge, button, card, columns, empty, facts, heading, json, link, note, table } from "../widgets.js";
import { lastErrors } from "./activity.js";
import { phase, turn } from "./grains.js";
import { timeline } from "./history.js";
import { inbox } from "./messages.js";
import { taskList } from "./tasks.js";

/** A larger stored state is not loaded. Nodes have the same limit for the states of an active grain. */
const STATE_BYTES = 65_536;
/** The key and the value in a line of an export. */
const ROW = /,"row(?:_base64)?":(.*?),"value(_base64)?":(.*)\}\n$/s;

/** @type {View} */
export function grain({ type = "", key = "" }) {
  const name = { type, key };
  const rows = h("div");
  /** @type {Admin.StoredState[] | undefined} */
  let states;
  // Each read loads all of the grain's states from the store, so polls do not repeat it.
  const stored = async () => (states ??= await storedStates(name));
  const summary = panel(3000, () => activation(name, stored, () => (states = undefined)));
  summary.addEventListener("refresh", () => (states = undefined));
  return [
    heading(grainText(name), ["A grain of ", link(type, "types", { type })], callButton(name)),
    summary,
    panel(10_000, async () => {
      const { errors } = await ask("GetActivity", { type });
      return lastErrors(errors.filter((error) => error.name?.key === key));
    }),
    columns(
      card(
        "Tables",
        panel(10_000, () => tables(name, rows)),
      ),
      card("Reminders", reminders(name)),
    ),
    rows,
    card("Tasks", taskList(name)),
    timeline(name),
    card("Inbox", inbox(name)),
    card(
      "Lease history",
      panel(10_000, () => leases(name)),
    ),
  ];
}

/** @param {Admin.GrainName} name @param {() => Promise<Admin.StoredState[]>} stored @param {() => void} forget */
async function activation(name, stored, forget) {
  const { grain, owner, states, failures, notes } = await ask("GetGrain", { name, state: true });
  const summary = facts({
    Phase: grain ? phase(grain) : badge(notes.length ? "unknown" : "not active"),
    Node: grain?.nodeName ?? owner?.nodeName,
    Shard: owner?.shard?.toString(),
    Grant: owner?.grant,
    Mailbox: grain && count(grain.mailbox),
    Turn: grain && turn(grain),
    "Idle for": duration(grain?.idleMs),
  });
  const live = Object.keys(states)
    .sort()
    .map((state) => named(state, stateValue(states[state])));
  if (live.length) forget();
  const shown = live.length
    ? live
    : await stored().then(
        (all) => all.map(storedState),
        (error) => [note(error.message)],
      );
  const again = h("div", { class: "pager" }, button("Refresh", refreshAll));
  return [
    notes.map(note),
    card("Activation", summary),
    card(
      live.length ? "State" : "Stored state",
      !live.length && again,
      shown.length ? shown : empty("This grain has no state."),
    ),
    failures.length > 0 && card("Failures", table(failures, FAILURES)),
  ];
}

/** A table is stored as a state that has its row count. @param {string} text */
const stateValue = (text) => (/^\{"millet\.rows":\w+\}$/.test(text) ? badge("table") : json(text));

/** @param {string} state @param {Content} value */
const named = (state, value) =>
  h("div", { class: "state", "data-key": state }, h("h3", {}, state), h("div", {}, value));

/** @param {Admin.GrainName} name */
async function storedStates(name) {
  const all = [];
  for (const state of (await ask("GetState", { name })).states) {
    const isShown = state.stored && +state.bytes <= STATE_BYTES;
    try {
      all.push(isShown ? (await ask("GetState", { name, state: state.name })).states[0] : state);
    } catch (error) {
      // A secret state must not hide the others.
      all.push({ ...state, refusal: error instanceof Error ? error.message : String(error) });
    }
  }
  return all;
}

/** @param {Admin.StoredState & { refusal?: string }} state */
function storedState({ name, stored, bytes, value = "", problem, refusal }) {
  const text = new TextDecoder().decode(Uint8Array.from(atob(value), (byte) => byte.charCodeAt(0)));
  const absent = stored ? `${count(bytes)} bytes: use milletctl grain state get` : "not stored";
  return named(name, [problem && note(problem), text ? stateValue(text) : badge(refusal ?? absent)]);
}

/** @type {Listing<Admin.GrainFailure>} */
const FAILURES = {
  key: (row) => row.what,
  empty: "None.",
  columns: [
    ["When", (row) => `${duration(row.agoMs)} ago`],
    ["Method", (row) => row.method],
    ["Failure", (row) => row.what, "wide"],
  ],
};

/** @param {Admin.GrainName} name @param {Element} place where a table's rows are shown */
async function tables(name, place) {
  const open = (/** @type {Admin.StoredTable} */ table) => {
    replace(place, card(`Rows of ${table.name}`, rowsOf(name, table)));
    place.querySelector("section")?.focus();
  };
  return table((await ask("ListTables", { name })).tables, {
    key: (row) => [row.store, row.name],
    empty: "This grain has stored no table.",
    columns: [
      ["Table", (row) => row.name, "wide"],
      ["Store", (row) => row.store],
      ["Rows", (row) => count(row.rows), "number"],
      ["Action", (row) => operatorButton("Show rows", `of ${row.name}`, () => open(row)), "number"],
    ],
  });
}

/** @param {Admin.GrainName} name @param {Admin.StoredTable} table */
function rowsOf(name, { store, name: table }) {
  const operationId = newId();
  const load = async (/** @type {string} */ token) => {
    const { lines, nextToken } = await ask("ListRows", { name, store, table, token, operationId });
    return { rows: lines.map((line) => line.match(ROW)?.slice(1) ?? ["", "", line]), next: nextToken };
  };
  return paged(load, {
    key: ([key]) => key,
    empty: "This table is empty.",
    columns: [
      ["Key", ([key]) => json(key, false), "wide"],
      ["Value", ([, isBase64, value]) => [isBase64 && badge("base64"), json(value, false)], "wide"],
    ],
  });
}

/** @param {Admin.GrainName} name */
function reminders(name) {
  const load = async (/** @type {string} */ token) => {
    const { nodes } = await status();
    if (!nodes.some(({ types }) => types.includes("millet.Reminders"))) return { rows: [], next: "" };
    const { reminders, nextToken } = await ask("ListReminders", { filter: name, token });
    return { rows: reminders, next: nextToken };
  };
  return paged(load, {
    key: (row) => row.name,
    empty: "This grain has no reminder.",
    columns: [
      ["Name", (row) => row.name, "wide"],
      ["Method", (row) => row.method],
      ["Schedule", (row) => row.schedule],
      [
        "Due",
        ({ dueInMs }) => (+dueInMs < 0 ? badge(`${duration(-dueInMs)} late`, "warn") : `in ${duration(dueInMs)}`),
      ],
      ["Failures", (row) => (row.parked ? badge("parked", "warn") : count(row.failures)), "number"],
    ],
  });
}

/** @param {Admin.GrainName} name */
async function leases(name) {
  if ((await status()).types.some(({ type, shards }) => type === name.type && shards)) {
    return h(
      "p",
      { class: "empty" },
      "This grain has no lease. It follows ",
      link("its shard's moves", "events", { kind: "shard" }),
      ".",
    );
  }
  const { events, knownFrom } = await ask("GetLeaseHistory", { name });
  return table(events.reverse(), {
    key: (row) => [row.revision, row.what],
    empty: `Nothing has happened to this lease since revision ${knownFrom}.`,
    columns: [
      ["Time", (row) => time(row.timeMs)],
      ["Event", (row) => badge(row.what, row.what === "expired" ? "warn" : "plain")],
      ["Node", (row) => row.nodeName],
      ["Reason", (row) => row.why, "wide"],
      ["Session", (row) => row.session, "number"],
      ["Revision", (row) => row.revision, "number"],
    ],
  });
}
