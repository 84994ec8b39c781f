// What stands around the field: the wallet, the market, the leaderboard and the nodes.

/** @import { Client } from "@millet/client" */
/** @import { Kind, Offer, Place } from "./api.js" */
import { $, element, every, onClick, valueOf, write } from "./dom.js";
import { Account, Market, Rank, Wallet } from "./services.js";

/** @type {Kind[]} */
const KINDS = ["ruby", "jade", "topaz"];
const BOARD_PLACES = 5;
/** @type {Map<string, string>} */
const names = new Map();

/** An element that shows a user's name as soon as it is known. @param {Client} me @param {string} user */
export function nameTag(me, user) {
  const tag = element("span", "name", names.get(user) ?? "…");
  async function ask() {
    try {
      const name = (await me.grain(Account, user).display_name()) ?? "Nameless";
      names.set(user, name);
      write(tag, name);
    } catch {
      setTimeout(() => tag.isConnected && me.user && ask(), 1000);
    }
  }
  if (!names.has(user)) ask();
  return tag;
}

/** @param {Client} me */
export function showMarket(me) {
  const market = me.grain(Market, 0);
  const chosen = (/** @type {string} */ selector) => /** @type {Kind} */ (valueOf(selector));
  const icon = (/** @type {Kind} */ kind) => Object.assign(element("i", `gem ${kind}`), { role: "img", title: kind });
  /** @param {Offer} offer */
  function row({ id, seller, give, want }) {
    const button = seller === me.user ? element("button", "", "Withdraw") : element("button", "main", "Trade");
    onClick(button, () => market.take({ id }));
    return element("li", "", nameTag(me, seller), "gives", icon(give), "for", icon(want), button);
  }
  onClick($("#offer"), () => market.offer({ give: chosen("#give"), want: chosen("#want") }));
  onClick($("#sell"), () => market.sell_set());
  MilletViews.view(me, Market, "offers", 0).subscribe(({ value = [] }) => $("#offers").replaceChildren(...value.map(row)));
  MilletViews.view(me, Wallet, "goods").subscribe(({ value }) => {
    if (!value) return;
    for (const kind of KINDS) write($(`#wallet .${kind} b`), value[kind] ?? 0);
    $("#sell").toggleAttribute("disabled", !KINDS.every((kind) => value[kind]));
  });
}

/** A board has no view, so the page asks once a second. @param {Client} me */
export function showBoard(me) {
  const board = me.grain(Rank, "points");
  /** @param {Place} place */
  function row({ rank, user, score }) {
    const cells = [element("em", "", `${rank}`), nameTag(me, user), element("b", "", `${score}`)];
    return element("li", user === me.user ? "own" : "", ...cells);
  }
  every(1000, async () => {
    const [places, mine] = await Promise.all([board.top({ limit: BOARD_PLACES }), board.mine()]);
    if (mine && Number(mine.rank) > BOARD_PLACES) places.push(mine);
    $("#board").replaceChildren(...places.map(row));
  });
}

/** The program that serves the page owns the nodes' processes. */
export function showNodes() {
  const cards = document.querySelectorAll("#nodes li");
  async function refresh() {
    /** @type {(number | null)[]} */
    const pids = await (await fetch("nodes")).json();
    cards.forEach((card, n) => {
      card.classList.toggle("dead", !pids[n]);
      write($("small", card), pids[n] ? `process ${pids[n]}` : "killed, restarting");
      $("button", card).toggleAttribute("disabled", pids.includes(null));
    });
  }
  /** @param {number} n */
  async function kill(n) {
    const answer = await fetch(`nodes/${n}`, { method: "DELETE" });
    if (!answer.ok) throw new Error(await answer.text());
    await refresh();
  }
  cards.forEach((card, n) => onClick($("button", card), () => kill(n)));
  every(500, refresh);
}

/** Puts a badge on one node, or on none for -1. @param {"match" | "you"} badge @param {number} node */
export function markNode(badge, node) {
  document.querySelectorAll("#nodes li").forEach((card, n) => card.classList.toggle(`has-${badge}`, n === node));
}
