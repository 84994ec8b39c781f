// The timeline of a grain whose type has history, and the difference that one change has made.

import { operatorButton } from "../acts.js";
import { ask } from "../api.js";
import { h, replace } from "../dom.js";
import { count, time } from "../format.js";
import { paged, panel } from "../panels.js";
import { badge, card, grainLink, json, note, table } from "../widgets.js";

/** @param {Admin.GrainName} name */
export function timeline(name) {
  const place = h("div");
  const open = (/** @type {string} */ number) => {
    const content = panel(0, () => difference(name, number));
    replace(place, card(`Change ${number}`, content));
    place.querySelector("section")?.focus();
  };
  const load = async (/** @type {string} */ token) => {
    const { changes, nextToken } = await ask("ListChanges", { name, page: { token, size: 20 } });
    return { rows: changes, next: nextToken };
  };
  const list = paged(load, {
    key: (row) => row.number,
    empty: "No change is recorded. Only a type with history records them.",
    columns: [
      ["Change", (row) => +row.number > 0 && row.number, "number"],
      ["Time", (row) => time(row.timeMs)],
      ["Cause", (row) => (row.causes.length ? row.causes.map(cause) : "written without history"), "wide"],
      ["Build", (row) => row.build],
      ["States", (row) => row.states.join(", "), "wide"],
      ["With", (row) => [...row.partners, ...row.receivers].map((other) => h("div", {}, linkTo(other))), "wide"],
      [
        "Action",
        ({ gaps, number }) =>
          gaps.length ? badge("gap", "warn") : operatorButton("Show", `change ${number}`, () => open(number)),
        "number",
      ],
    ],
  });
  return [card("Timeline", list), place];
}

/** @param {Admin.ChangeCause} cause */
const cause = ({ method, caller, sender, user }) =>
  h(
    "div",
    {},
    method,
    caller && [", called by ", linkTo(caller)],
    sender && [", sent by ", linkTo(sender)],
    user && [", for ", user],
  );

/** @param {string} grain as TYPE/KEY */
function linkTo(grain) {
  const [type, ...key] = grain.split("/");
  return type === "millet.Reminder" ? grain : grainLink({ type, key: key.join("/") });
}

/** @param {Admin.GrainName} name @param {string} number */
async function difference(name, number) {
  const [from, to] = [{ before: number }, { before: `${BigInt(number) + 1n}` }];
  const { differences, omitted } = await ask("DiffPast", { name, from, to });
  return [
    +omitted > 0 && note(`${count(omitted)} more differences are left out.`),
    table(differences, {
      key: (row) => [row.state, row.row, row.path],
      empty: "Its states are secret now, or no longer declared.",
      columns: [
        ["Where", (row) => `${row.state}${row.row}${row.path}`, "wide"],
        ["Before", (row) => row.old && json(row.old, false), "wide"],
        ["After", (row) => row.new && json(row.new, false), "wide"],
      ],
    }),
  ];
}
