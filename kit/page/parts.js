// What the desk's views share: its calls, and how names and amounts are shown. Amounts are never rounded.

import { badge, call, count, h, link, paged } from "../../page.js";

export const DESK = "pages/desk";

/** @type {<Method extends keyof Desk.Methods>(method: Method, args: Desk.Methods[Method][0]) => Promise<Desk.Methods[Method][1]>} */
export const ask = (method, args) => call("kit.Desk", "0", method, args);

/** @param {Desk.Profile | null} profile @param {string} user */
export const nameOf = (profile, user) => profile?.display_name ?? profile?.login_name ?? user;

/** @param {string} user */
export const playerLink = (user, text = user) => link(text, DESK, { user });

/** `pay_out` becomes `Pay out`. @param {string} name */
export const words = (name) => name.replaceAll("_", " ").replace(/^./, (first) => first.toUpperCase());

/** A paged list whose rows wrap on a phone, so that amounts and buttons stay in sight. @type {typeof paged} */
export function list(load, listing) {
  const element = paged(load, listing);
  element.classList.add("desk-list");
  return element;
}

/** A second line in a cell. @param {Content} content */
export const detail = (content) => content && h("small", { class: "desk-detail" }, content);

/** @param {Desk.Amounts} amounts */
export const amountsText = (amounts) =>
  Object.entries(amounts)
    .map(([kind, amount]) => `${count(amount)} ${kind}`)
    .join(", ");

/** Gains and losses; with the sign -1n, those of a reversal. @param {Desk.Amounts} amounts */
export function changes(amounts, sign = 1n) {
  const badges = Object.entries(amounts).map(([kind, amount]) => {
    const change = BigInt(amount) * sign;
    return change < 0 ? badge(`−${count(-change)} ${kind}`, "bad") : badge(`+${count(change)} ${kind}`, "good");
  });
  return h("span", { class: "desk-row" }, badges);
}
