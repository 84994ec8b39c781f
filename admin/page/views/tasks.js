// Stored tasks: those of a type or of a grain, and one task with its steps.

import { taskButtons } from "../acts.js";
import { ask } from "../api.js";
import { h } from "../dom.js";
import { count, grainText, time } from "../format.js";
import { paged, panel } from "../panels.js";
import { badge, card, empty, facts, field, filters, grainLink, heading, json, link, select, table } from "../widgets.js";
import { choice } from "./grains.js";

const FILTERS = [
  ["", "All"],
  ["paused,stuck", "Paused or stuck"],
  ["retrying", "Retrying"],
  ["scheduled,running,ending", "Scheduled or running"],
  ["sleeping,waiting", "Sleeping or waiting"],
  ["failed", "Failed"],
  ["done,cancelled", "Done or cancelled"],
];
/** @type {Record<string, Tone | undefined>} */
const TONES = { paused: "bad", stuck: "bad", failed: "bad", retrying: "warn", running: "good", done: "good" };
const ENDED = ["done", "failed", "cancelled"];

/** @type {View} */
export function tasks({ type, states }) {
  const own = (/** @type {Admin.GetStatusResponse} */ cluster) =>
    cluster.types.flatMap((row) => (row.type.startsWith("millet.") ? [] : [row.type])).sort();
  return [
    heading("Tasks", "Looking at a task does not activate its grain."),
    filters(
      "tasks",
      field("Type", choice("type", type, own, "Choose one")),
      field("State", select("states", FILTERS, states)),
    ),
    card("Tasks", type ? taskList({ type, states: states?.split(",") }) : empty("Choose a grain type.")),
  ];
}

/** @param {Sparse<Admin.ListTasksRequest>} filter */
export function taskList(filter) {
  const load = async (/** @type {string} */ token) => {
    const { tasks, nextToken, unreadable } = await ask("ListTasks", { ...filter, token });
    return { rows: tasks, next: nextToken, missing: unreadable.map(grainText) };
  };
  /** @type {Column<Admin.StoredTask>[]} */
  const grain = filter.key === undefined ? [["Grain", (row) => grainLink(row.grain), "wide"]] : [];
  return paged(load, {
    key: (row) => [row.grain, row.id],
    empty: filter.key === undefined ? "No task matches." : "This grain has no task.",
    columns: [
      ["Task", (row) => link(row.name, "task", { ...row.grain, id: row.id }), "wide"],
      ["State", taskState],
      ...grain,
      ["Step", (row) => row.step, "wide"],
      ["Attempts", attempts, "number"],
      ["Due", (row) => time(row.dueMs)],
      ["Error", (row) => row.error, "wide"],
    ],
  });
}

/** @type {View} */
export function task({ type = "", key = "", id = "" }) {
  const name = { grain: { type, key }, id };
  return [
    heading("Task", [`Task ${id} of `, grainLink(name.grain)]),
    panel(3000, async () => {
      const { task } = await ask("ShowTask", { task: name });
      return task && details(task);
    }),
  ];
}

/** @param {Admin.StoredTask} task */
function details(task) {
  const hasEnded = ENDED.includes(task.state);
  const summary = facts({
    Name: task.name,
    State: taskState(task),
    Function: task.function,
    Started: time(task.startedMs),
    Step: task.step,
    Attempts: attempts(task),
    Due: time(task.dueMs),
  });
  const value = (/** @type {string} */ title, /** @type {string} */ text) =>
    text && h("div", { class: "state", "data-key": title }, h("h3", {}, title), h("div", {}, json(text)));
  return [
    card(
      "Status",
      !hasEnded && h("div", { class: "pager" }, taskButtons(task)),
      summary,
      task.error && h("p", { class: "note bad" }, task.error),
      value("progress", task.progressJson),
      value("result", task.resultJson),
    ),
    card(
      "Steps",
      table(task.steps, {
        key: (row) => [row.name, row.undo],
        empty: hasEnded ? "A task that has ended keeps no steps." : "It has stored no step yet.",
        columns: [
          ["Step", (row) => (row.undo ? `${row.name} (undo)` : row.name), "wide"],
          ["State", (row) => badge(row.state, TONES[row.state])],
          ["Attempts", attempts, "number"],
          ["Error", (row) => row.error, "wide"],
        ],
      }),
    ),
  ];
}

/** @param {Admin.StoredTask} task */
const taskState = ({ state, cancelled }) =>
  badge(cancelled && state !== "cancelled" ? `${state}, cancelled` : state, TONES[state]);

/** @param {{attempts: number}} row */
const attempts = (row) => row.attempts > 0 && count(row.attempts);
