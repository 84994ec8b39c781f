// The nodes, the links that fail between them, and the members of the metadata store.

import { drainButton } from "../acts.js";
import { status } from "../api.js";
import { count, duration, megabytes } from "../format.js";
import { panel } from "../panels.js";
import { badge, card, heading, link, note, table } from "../widgets.js";

/** @type {View} */
export const nodes = () => [
  heading("Nodes", "Nodes run grains. Members keep the metadata, and a majority of them must answer."),
  panel(3000, async () => {
    const cluster = await status();
    return [
      cluster.warnings.map(note),
      failingLinks(cluster),
      card(
        "Nodes",
        table(
          cluster.nodes.toSorted((a, b) => byName(a.name, b.name)),
          NODES,
        ),
      ),
      files(cluster.nodes),
      card("Members", members(cluster)),
      card("Raft groups", table(cluster.groups, GROUPS)),
    ];
  }),
];

/** @param {string} a @param {string} b */
const byName = (a, b) => a.localeCompare(b, "en", { numeric: true });

/** @type {Listing<Admin.NodeState>} */
const NODES = {
  key: (node) => node.id,
  empty: "No node has a session.",
  columns: [
    ["Node", (node) => link(node.name, "grains", { node: node.name })],
    ["State", state, "wide"],
    ["Action", drainButton],
    ["Zone", (node) => node.labels.zone],
    ["Up for", (node) => node.answers && duration(node.uptimeMs), "number"],
    ["Grains", (node) => node.answers && count(node.activations), "number"],
    ["Turns", (node) => node.answers && count(node.turns), "number"],
    ["Memory", (node) => megabytes(node.memoryBytes), "number"],
    ["Version", (node) => node.version],
    ["Build", (node) => node.build],
    ["Address", (node) => node.peerAddr],
  ],
};

/** @type {Listing<Admin.GroupState>} */
const GROUPS = {
  key: (group) => group.name,
  empty: "No member answers.",
  columns: [
    ["Group", (group) => group.name],
    ["Leader", (group) => (group.leader === "0" ? badge("none", "bad") : `member ${group.leader}`)],
    ["Term", (group) => group.term, "number"],
    ["Committed", (group) => count(group.committed), "number"],
    ["Applied", (group) => count(group.applied), "number"],
  ],
};

/** @param {Admin.NodeState} node */
function state(node) {
  if (node.isSetAside) return [badge("set aside", "warn"), !node.answers && [" ", badge("no answer", "bad")]];
  if (!node.answers) return badge("no answer", "bad");
  if (node.state !== "alive") return badge(node.state, "warn");
  return node.ready ? badge("ready", "good") : [badge("not ready", "warn"), ` ${node.waitsFor}`];
}

/** One row for each node that reports any. @param {Admin.GetStatusResponse} cluster */
function failingLinks({ failingLinks: links, nodes }) {
  if (!links.length) return [];
  const withZone = (/** @type {string} */ name) => {
    const zone = nodes.find((node) => node.name === name)?.labels.zone;
    return zone ? `${name} (zone ${zone})` : name;
  };
  const peers = (/** @type {string} */ from) =>
    links.flatMap((link) => (link.from === from ? link.to : [])).sort(byName);
  const listed = table([...new Set(links.map((link) => link.from))].sort(byName), {
    key: (from) => from,
    empty: "",
    columns: [
      ["From", withZone],
      ["Cannot reach", (from) => peers(from).map(withZone).join(", "), "wide"],
    ],
  });
  return card("Failing links", listed);
}

/** @param {Admin.NodeState[]} nodes */
function files(nodes) {
  const rows = nodes.flatMap((node) => node.files.map((file) => ({ node, ...file })));
  if (!rows.length) return [];
  const listed = table(
    rows.toSorted((a, b) => a.path.localeCompare(b.path)),
    {
      key: (file) => `${file.node.id} ${file.path}`,
      empty: "",
      columns: [
        ["File", (file) => file.path],
        ["Node", (file) => file.node.name],
        ["SHA-256 in force", (file) => file.sha256.slice(0, 12)],
        ["On disk", ({ problem }) => (problem === undefined ? "the same" : [badge("refused", "bad"), ` ${problem}`]), "wide"],
      ],
    },
  );
  return card("Data files", listed);
}

/** @param {Admin.GetStatusResponse} cluster */
function members({ members, nodes, groups }) {
  return table(members, {
    key: (member) => member.id,
    empty: "No member answers.",
    columns: [
      ["Member", (member) => member.id],
      ["State", (member) => (member.answers ? badge("answers", "good") : badge("no answer", "bad"))],
      ["Node", ({ addr }) => nodes.find((node) => node.peerAddr === addr)?.name],
      ["Zone", ({ addr }) => nodes.find((node) => node.peerAddr === addr)?.labels.zone],
      ["Address", (member) => member.addr],
      ["Role", (member) => (member.voter ? "voter" : "learner")],
      ["Leads", ({ id }) => groups.flatMap((group) => (group.leader === id ? group.name : [])).join(", ")],
      [
        "Entries behind",
        ({ lag, answers }) => answers && lag.map((n, at) => `${groups[at]?.name} ${count(n)}`).join(", "),
        "number",
      ],
    ],
  });
}
