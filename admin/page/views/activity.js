// What grains do: the overview, the types with their charts, methods and errors, and the hot and slow grains.

import { ask, status } from "../api.js";
import { chart, sparkline } from "../chart.js";
import { h } from "../dom.js";
import { byType, count, duration, rate, time } from "../format.js";
import { panel } from "../panels.js";
import { badge, card, facts, grainLink, heading, link, note, table } from "../widgets.js";

/** Nodes record a step in this time. */
const STEP_MS = 5000;
const OVERVIEW_TYPES = 6;
/** Nodes poll this type even when they are idle. */
const POLLED = "millet.Reminders";

/** @type {View} */
export const overview = () => [
  heading("Overview", "The last 15 minutes of all nodes that run now."),
  panel(STEP_MS, async () => {
    const [cluster, activity] = await Promise.all([status(), ask("GetActivity", {})]);
    const tiles = facts({
      "Nodes ready": `${cluster.nodes.filter((node) => node.ready).length} of ${cluster.nodes.length}`,
      "Members answering": `${cluster.members.filter((member) => member.answers).length} of ${cluster.members.length}`,
      "Active grains": count(cluster.nodes.reduce((sum, node) => sum + BigInt(node.activations), 0n)),
      "Grain types": count(cluster.types.length),
    });
    const busiest = typeRows(cluster, activity)
      .filter(({ type }) => type !== POLLED)
      .sort((a, b) => (b.callsPerSecond ?? 0) - (a.callsPerSecond ?? 0));
    return [
      cluster.warnings.map(note),
      h("div", { class: "tiles" }, tiles),
      charts(activity),
      card("Busiest types", typeTable(busiest.slice(0, OVERVIEW_TYPES))),
    ];
  }),
];

/** @type {View} */
export const types = ({ type }) => [
  type
    ? heading(type, [
        link("Active grains", "grains", { type }),
        " · ",
        link("Stored grains", "grains", { type, list: "stored" }),
      ])
    : heading("Grain types", "Calls, errors and latency on all nodes. Choose a type for its methods and errors."),
  panel(STEP_MS, async () => {
    const [cluster, activity] = await Promise.all([status(), ask("GetActivity", { type })]);
    if (!type) return [charts(activity), card("Types", typeTable(typeRows(cluster, activity)))];
    return [charts(activity), methods(activity), lastErrors(activity.errors), leaders(activity)];
  }),
];

/** @type {View} */
export const hot = () => [
  heading("Hot and slow grains", [
    "Of the last minute. To find a turn that has not ended, scan for ",
    link("the longest turns", "grains", { list: "running" }),
    " or ",
    link("the fullest mailboxes", "grains", { list: "mailbox" }),
    ".",
  ]),
  panel(STEP_MS, () => ask("GetActivity", {}).then((activity) => [activity.notes.map(note), leaders(activity)])),
];

/** @param {Admin.GetActivityResponse} activity */
const charts = (activity) => [
  activity.notes.map(note),
  h("div", { class: "charts" }, [
    chart("Calls per second", activity, "callsPerSecond", rate, 0),
    chart("Errors per second", activity, "errorsPerSecond", rate, 3),
    chart("Latency, p99", activity, "p99Ms", duration, 1),
  ]),
];

/** @param {Admin.GetStatusResponse} cluster @param {Admin.GetActivityResponse} activity */
function typeRows(cluster, activity) {
  return cluster.types.toSorted(byType).map((row) => {
    const traffic = activity.types.find(({ type }) => type === row.type);
    return { ...row, ...traffic?.lastMinute, calls: traffic?.calls };
  });
}

/** @param {ReturnType<typeof typeRows>} rows */
function typeTable(rows) {
  return table(rows, {
    key: (row) => row.type,
    empty: "No node hosts a grain type.",
    columns: [
      ["Type", ({ type }) => link(type, "types", { type })],
      [
        "Ownership",
        ({ type, shards, ownership }) => (shards ? link(`${count(shards)} shards`, "ring", { type }) : ownership),
      ],
      ["Calls over time", ({ calls }) => calls && sparkline(calls.map(Number))],
      ["Active", (row) => count(row.active), "number"],
      ...TRAFFIC,
    ],
  });
}

/** @type {Listing<Partial<Admin.Traffic>>["columns"]} */
const TRAFFIC = [
  ["Calls/s", (row) => rate(row.callsPerSecond), "number"],
  ["Errors/s", (row) => (row.errorsPerSecond ? badge(rate(row.errorsPerSecond), "bad") : "0"), "number"],
  ["p99", (row) => duration(row.p99Ms), "number"],
];

/** @param {Admin.GetActivityResponse} activity */
function methods(activity) {
  const rows = activity.methods.map(({ method, lastMinute }) => ({ method, ...lastMinute }));
  const listed = table(rows, {
    key: (row) => row.method,
    empty: "No method was called in the last minute.",
    columns: [["Method", (row) => row.method, "wide"], ...TRAFFIC],
  });
  return card("Methods", listed);
}

/** @param {Admin.MethodError[]} errors */
export function lastErrors(errors) {
  const listed = table(errors, {
    key: (row) => [row.name, row.method, row.text],
    empty: "None among the errors that were sampled in the last 15 minutes.",
    columns: [
      ["Time", (row) => time(row.timeMs)],
      ["Method", (row) => row.method],
      ["Error", (row) => row.text ?? badge("needs the permission operate"), "wide"],
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["Node", (row) => row.nodeName],
    ],
  });
  return card("Last errors", listed);
}

/** @param {Admin.GetActivityResponse} activity */
function leaders({ hot, slow }) {
  const hottest = table(hot, {
    key: (row) => [row.name, row.nodeName],
    empty: "No call was sampled in the last minute.",
    columns: [
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["Calls/s, estimated", (row) => (row.callsPerSecond < 1 ? "under 1" : rate(row.callsPerSecond)), "number"],
      ["Node", (row) => row.nodeName],
    ],
  });
  const slowest = table(slow, {
    key: (row) => [row.name, row.nodeName],
    empty: "No call took over 1 ms in the last minute.",
    columns: [
      ["Grain", (row) => grainLink(row.name), "wide"],
      ["Slowest call", (row) => duration(row.tookMs), "number"],
      ["Method", (row) => row.method],
      ["Node", (row) => row.nodeName],
    ],
  });
  return [card("Hot grains", hottest), card("Slow grains", slowest)];
}
