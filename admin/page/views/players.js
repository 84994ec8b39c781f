// The users who are logged in at gateways, and their rooms.

import { ask } from "../api.js";
import { h } from "../dom.js";
import { count, duration } from "../format.js";
import { paged, panel } from "../panels.js";
import { badge, card, facts, field, filters, heading, link, missing, table } from "../widgets.js";

const PAGE_ROWS = 50;

/** @type {View} */
export function players() {
  const load = async (/** @type {string} */ after) => {
    const { clients, more, missing } = await ask("ListClients", { after, limit: PAGE_ROWS });
    return { rows: clients, next: more ? clients[clients.length - 1].user : "", missing };
  };
  const list = paged(load, {
    key: (row) => [row.user, row.address],
    empty: "Nobody is logged in.",
    columns: [
      ["User", ({ user }) => link(user, "player", { user }), "wide"],
      ["Gateway", (row) => row.node],
      ["Address", (row) => row.address],
      ["Connected for", (row) => duration(row.connectedMs), "number"],
    ],
  });
  const search = filters("player", field("User id", h("input", { name: "user", required: true })));
  return [heading("Players", "The users who are logged in, at all gateways.", search), card("Connections", list)];
}

/** @type {View} */
export const player = ({ user = "" }) => [
  heading(user, link("All players", "players")),
  panel(5000, async () => {
    const { state, node, session, kicked, rooms } = await ask("GetClient", { user });
    const State = badge(state, state === "connected" ? "good" : "plain");
    return [
      card(
        "Session",
        facts({
          State,
          Gateway: node,
          Session: session,
          "Last kick": kicked,
          Grains: link("Search", "grains", { key: user }),
        }),
      ),
      card(
        "Rooms",
        table(rooms, { key: String, empty: "This user is in no room.", columns: [["Room", roomLink, "wide"]] }),
      ),
    ];
  }),
];

/** @type {View} */
export function rooms() {
  const load = async (/** @type {string} */ after) => {
    const { rooms, more, missing } = await ask("ListRooms", { after, limit: PAGE_ROWS });
    return { rows: rooms, next: more ? rooms[rooms.length - 1].name : "", missing };
  };
  const list = paged(load, {
    key: (row) => row.name,
    empty: "No room has a connected member.",
    columns: [
      ["Room", (row) => roomLink(row.name), "wide"],
      ["Gateways", (row) => row.nodes.join(", "), "wide"],
      ["Members", (row) => count(row.members), "number"],
    ],
  });
  const search = filters("room", field("Room name", h("input", { name: "name", required: true })));
  return [heading("Rooms", "The rooms that have connected members.", search), card("Rooms", list)];
}

/** @type {View} */
export const room = ({ name = "" }) => [
  heading(name, link("All rooms", "rooms")),
  panel(5000, async () => {
    const found = await ask("GetRoom", { name });
    const summary = facts({
      Members: count(found.room?.members ?? 0),
      Gateways: found.room?.nodes.join(", "),
      "Messages published": count(found.published),
      Window: duration(found.windowMs),
      History: count(found.history),
    });
    return [missing(found.missing), card("Room", summary)];
  }),
];

/** @param {string} name */
const roomLink = (name) => link(name, "room", { name });
