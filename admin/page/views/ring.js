// The shards of one type as a ring, coloured by the node that holds them.

import { ask, status } from "../api.js";
import { h, svg } from "../dom.js";
import { byType, count } from "../format.js";
import { panel, refresh } from "../panels.js";
import { address, badge, button, card, columns, empty, heading, link, note, table } from "../widgets.js";

/** The colours of the style sheet. */
const HUES = 8;
const PAGE_ROWS = 64;
const RADIUS = 84;
/** More shards are not told apart on a screen, so an even sample is drawn. */
const ARCS = 1024;

/** @type {View} */
export function ring({ type: chosen, node }) {
  let first = 0;
  const go = (/** @type {number} */ row) => () => {
    first = row;
    refresh(content);
  };
  const content = panel(3000, async () => {
    const cluster = await status();
    const sharded = cluster.types.filter((row) => row.shards).sort(byType);
    const type = chosen ?? sharded[0]?.type;
    if (!type) return card("Shards", empty("No grain type is sharded."));
    const { shards, notes } = await ask("ListShards", { type });
    const names = cluster.nodes.map(({ name }) => name).sort();
    const hue = (/** @type {string} */ name) =>
      name && name === (node ?? name) ? `hue-${names.indexOf(name) % HUES}` : "faint";
    const held = (/** @type {string} */ name) => shards.filter((shard) => shard.nodeName === name);
    const holders = table([...new Set(shards.map((shard) => shard.nodeName))].sort(), {
      key: (name) => name,
      empty: "This type has no shards.",
      columns: [
        [
          "Node",
          (name) => [h("i", { class: `dot ${hue(name)}` }), name ? link(name, "ring", { type, node: name }) : "none"],
        ],
        ["Shards", (name) => count(held(name).length), "number"],
        ["Share", (name) => `${Math.round((100 * held(name).length) / shards.length)} %`, "number"],
      ],
    });
    const tabs = sharded.map((row) =>
      h("a", { href: address("ring", { type: row.type }), "aria-current": row.type === type }, row.type),
    );
    const listed = node ? held(node) : shards;
    const pager = h("div", { class: "pager" }, [
      button("Previous", first > 0 && go(first - PAGE_ROWS)),
      button("Next", first + PAGE_ROWS < listed.length && go(first + PAGE_ROWS)),
    ]);
    return [
      h("nav", { class: "tabs", "aria-label": "Sharded types" }, tabs),
      notes.map(note),
      columns(
        card("Holders", drawing(shards, hue), holders),
        card("Shards", pager, table(listed.slice(first, first + PAGE_ROWS), SHARDS)),
      ),
    ];
  });
  return [heading("Ring", "A sharded type's keys hash to shards, and one node holds each shard."), content];
}

/** @type {Listing<Admin.ShardInfo>} */
const SHARDS = {
  key: (row) => row.shard,
  empty: "No shards.",
  columns: [
    ["Shard", (row) => `${row.shard}`],
    ["State", (row) => badge(row.state, row.state === "assigned" ? "good" : "warn")],
    ["Node", (row) => (row.toName ? `${row.nodeName} → ${row.toName}` : row.nodeName)],
    ["Pinned to", (row) => row.pinnedTo],
    ["Grant", (row) => row.grant, "number"],
  ],
};

/** @param {Admin.ShardInfo[]} all @param {(node: string) => string} hue */
function drawing(all, hue) {
  const shards = all.filter((_, n) => n % Math.ceil(all.length / ARCS) === 0);
  const point = (/** @type {number} */ place) => {
    const angle = (2 * Math.PI * place) / shards.length;
    return `${RADIUS * Math.sin(angle)} ${-RADIUS * Math.cos(angle)}`;
  };
  const gap = Math.min(0.08, shards.length / 600);
  const arcs = shards.map(({ shard, nodeName, state }, n) => {
    const d = `M${point(n + gap)}A${RADIUS} ${RADIUS} 0 ${+(shards.length === 1)} 1 ${point(n + 1 - gap)}`;
    return svg(
      "path",
      { d, class: `${hue(nodeName)} ${state}` },
      svg("title", {}, `Shard ${shard}: ${nodeName || state}`),
    );
  });
  const middle = [svg("text", { class: "total", y: 4 }, count(all.length)), svg("text", { y: 20 }, "shards")];
  return svg(
    "svg",
    { class: "ring", viewBox: "-100 -100 200 200", role: "img", "aria-label": "Shards by node" },
    arcs,
    middle,
  );
}
