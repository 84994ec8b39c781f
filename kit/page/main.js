// The support desk: the search, and the player that the address names. It is served at /console/pages/desk/.

import { address, badge, card, field, form, h, heading, time } from "../../page.js";
import { DESK, ask, list, nameOf, playerLink } from "./parts.js";
import { player } from "./player.js";
import { queues } from "./queues.js";

/** @type {View} */
export default function desk({ user, text }) {
  if (user) return player(user);
  const input = h("input", { name: "text", type: "search", value: text, required: true, autofocus: true });
  const search = form(
    () => (location.hash = address(DESK, { text: input.value.trim() })),
    field("Name, player id, Steam id or receipt", input),
    h("button", { class: "primary" }, "Search"),
  );
  return [
    heading("Support desk", "Find a player. Your searches and changes are recorded under your name."),
    h("div", { class: "desk-search", role: "search" }, search),
    text ? card("Players", results(text)) : queues(),
  ];
}

/** @param {string} text */
function results(text) {
  const load = async (/** @type {string} */ token) => {
    const { found, next } = await ask("search", { text, after: JSON.parse(token || "null") });
    return { rows: found, next: next ? JSON.stringify(next) : "" };
  };
  return list(load, {
    key: ({ user }) => user,
    empty: "Nobody was found. Type the beginning of a name, or a whole id or receipt.",
    columns: [
      ["Player", ({ user, profile }) => playerLink(user, nameOf(profile, user)), "wide"],
      ["Login name", ({ profile }) => profile.login_name ?? profile.email ?? ""],
      ["Id", ({ user }) => h("code", {}, user), "wide"],
      ["Last login", ({ profile }) => time(profile.last_login_ms ?? 0)],
      ["Found by", ({ by }) => badge(by)],
    ],
  });
}
