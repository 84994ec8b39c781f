// The test player's page. It is a client like any other, so it can do only what the game lets a player do.

import { byId, h, replace, update } from "./console/dom.js";
import { badge, button, card, columns, empty, facts, field, form, heading, json, problem } from "./console/widgets.js";
import { Player } from "./player.js";
import { examples, methods, parseArguments, route } from "./routes.js";

/** Older answers and events are dropped. */
const MOST_ENTRIES = 200;
/** Changes that come closer together are drawn at once. */
const DRAW_MS = 50;
/** Between two looks at the build that runs. A reload keeps the session, so the connection does not tell of it. */
const RELOAD_MS = 1000;
const CALLABLE = ["client(open)", "client(any)", "client"];

const [session, watched, entries, outcome] = [h("div"), h("div"), h("div"), h("div", { role: "status" })];
const [routes, views] = [h("select", { name: "method" }), h("select", { name: "method" })];
const args = h("textarea", { name: "args", rows: 4 });
const keyField = () => field("Key", h("input", { name: "key", placeholder: "the player's own" }));
const nothing = empty("Nothing so far.");
let isDrawDue = false;

/** @returns {Promise<Game>} */
async function readGame() {
  const response = await fetch("game.json");
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

let game = await readGame().catch((error) => {
  replace(byId("view"), [heading("The test player cannot open", ""), problem(error)]);
  throw error;
});
const player = new Player(game.gateway, log, () => {
  if (!isDrawDue) setTimeout(draw, DRAW_MS);
  isDrawDue = true;
});

/** @param {unknown} value */
const text = (value) => (value instanceof Uint8Array ? `"${value.length} bytes"` : JSON.stringify(value ?? null));

/** @param {unknown} error */
const failure = (error) =>
  error instanceof Millet.MilletError ? `${error.error}: ${error.message} (ran: ${error.ran})` : `${error}`;

/** @param {import("./player.js").Entry} entry */
function row({ kind, title, value }) {
  const tone = /** @type {const} */ ({ answer: "good", event: "plain", error: "bad" })[kind];
  const head = h("p", {}, badge(kind, tone), h("b", {}, title), h("time", {}, new Date().toLocaleTimeString()));
  const body = kind === "error" ? h("code", { class: "bad" }, failure(value)) : json(text(value), false);
  return h("div", { class: "entry" }, head, body);
}

/** @param {import("./player.js").Entry} entry */
function log(entry) {
  nothing.remove();
  entries.prepend(row(entry));
  entries.children[MOST_ENTRIES]?.remove();
}

function draw() {
  isDrawDue = false;
  const { me } = player;
  const Connection = badge(me?.state ?? "offline", me?.state === "online" ? "good" : "warn");
  update(session, facts({ User: me?.user ?? "not logged in", Connection, Rooms: me?.rooms.join(", ") }));
  const shown = [...player.watches].map(([name, { state }]) => {
    const age = state.isCurrent ? badge("current", "good") : badge("waiting", "warn");
    const stop = button("Stop", () => player.unwatch(name), { "aria-label": `Stop ${name}` });
    const value = state.error ? problem(failure(state.error)) : state.value !== undefined && json(text(state.value));
    return h("div", { class: "entry", "data-key": name }, h("p", {}, age, h("b", {}, name), stop), value);
  });
  update(watched, shown);
}

/** Offers the methods of the build that runs, and keeps what is chosen and typed. */
function offer() {
  const chosen = routes.value;
  for (const [select, marks] of /** @type {[HTMLSelectElement, string[]][]} */ ([[routes, CALLABLE], [views, ["view"]]])) {
    const names = [...methods(game, marks).keys()];
    update(select, names.map((name) => h("option", { value: name, "data-key": name }, name)));
  }
  if (routes.value !== chosen) showExample();
}

function showExample() {
  args.value = JSON.stringify(examples(methods(game, CALLABLE).get(routes.value)?.arguments), null, 2);
}

/** A save may have changed the methods. */
async function reload() {
  const known = game;
  if (!document.hidden) game = await readGame().catch(() => known);
  if (game !== known && JSON.stringify(game) !== JSON.stringify(known)) offer();
  setTimeout(reload, RELOAD_MS);
}

/** @param {Record<string, string>} values */
async function call({ method, key, args }) {
  try {
    replace(outcome, []);
    if (!method) throw new Error("The program has no method for players. Give one #[client].");
    replace(outcome, row(await player.call(route(method, key), parseArguments(args))));
  } catch (error) {
    replace(outcome, problem(error instanceof SyntaxError ? `The arguments are not JSON: ${error.message}` : error));
  }
}

const submit = (/** @type {string} */ label) => h("button", { class: "primary" }, label);
const logIn = form(
  ({ token }) => player.restart(token.trim()),
  field("Token, if the game has no login method", h("input", { name: "token", type: "password", required: true })),
  h("button", {}, "Log in"),
  button("Log out", () => player.restart()),
);
const calling = form(call, field("Method", routes), keyField(), field("Arguments, as JSON", args), submit("Call"));
const watching = form(
  ({ method, key }) => method && player.watch(route(method, key)),
  field("View", views),
  keyField(),
  submit("Watch"),
);
const confirming = form(
  ({ name }) => player.hear(name.trim()),
  field("Name of a confirmed push", h("input", { name: "name", required: true })),
  h("button", {}, "Receive"),
);

replace(byId("view"), [
  heading("Test player", "Log in by calling the game's login method. Each tab is a player of its own."),
  card("Session", session, logIn),
  columns(card("Call", calling, outcome), card("Views", watching, watched)),
  card("Answers and events", confirming, entries),
]);
entries.append(nothing);
byId("console").setAttribute("href", game.console);
routes.onchange = showExample;
setTimeout(reload, RELOAD_MS);
offer();
player.connect();
