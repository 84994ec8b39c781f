// The frame of the console: signing in, the navigation, and the view that the address names.

import { ask, forgetStatus, listPages, session, status } from "./api.js";
import { byId, h, replace, svg, update } from "./dom.js";
import { byType, lastWord } from "./format.js";
import { panel, polling } from "./panels.js";
import { hot, overview, types } from "./views/activity.js";
import { audit, events } from "./views/events.js";
import { grain } from "./views/grain.js";
import { grains } from "./views/grains.js";
import { index, indexes } from "./views/indexes.js";
import { parked } from "./views/messages.js";
import { nodes } from "./views/nodes.js";
import { player, players, room, rooms } from "./views/players.js";
import { ring } from "./views/ring.js";
import { task, tasks } from "./views/tasks.js";
import { address, badge, button, field, form, heading, link, problem } from "./widgets.js";

/** @type {Map<string, View>} */
const VIEWS = new Map(
  Object.entries({
    overview,
    nodes,
    ring,
    types,
    hot,
    grains,
    grain,
    indexes,
    index,
    parked,
    tasks,
    task,
    players,
    player,
    rooms,
    room,
    events,
    audit,
  }),
);
/** Each entry has a view, a title and the path of an icon. */
const NAVIGATION = [
  ["overview", "Overview", "M4 4h6v9H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 17h6v3H4z"],
  ["nodes", "Nodes", "M3 4h18v6H3zM3 14h18v6H3zM7 7h1M7 17h1"],
  ["ring", "Ring", "M14 3a9 9 0 0 1 7 12M18 19a9 9 0 0 1-12 0M3 15a9 9 0 0 1 7-12"],
  ["types", "Grain types", "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5"],
  ["hot", "Hot and slow", "M13 2L4 14h7l-1 8 10-12h-8z"],
  ["grains", "Grains", "M12 3l8 4v10l-8 4-8-4V7zM4 7l8 5 8-5M12 12v9"],
  ["indexes", "Indexes", "M3 5h18M3 11h6M3 17h6M12 14a4 4 0 1 0 8 0 4 4 0 1 0-8 0M19 17l3 3"],
  ["parked", "Parked messages", "M3 5h18v14H3zM3 7l9 6 9-6"],
  ["tasks", "Tasks", "M3 6l2 2 3-4M12 6h9M3 13l2 2 3-4M12 13h9M4 20h3M12 20h9"],
  ["players", "Players", "M8 7a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21c0-8 16-8 16 0"],
  ["rooms", "Rooms", "M4 4h16v12H9l-5 5z"],
  ["events", "Events", "M2 12h4l3-8 6 16 3-8h4"],
  ["audit", "Audit", "M5 3h14v18H5zM9 8h6M9 12h6M9 16h3"],
];
const PAGE_ICON = "M3 4h18v16H3zM3 9h18M9 9v11";
const PLAYER_ICON = "M7 4l13 8-13 8z";
/** What each permission or role allows. Its own name, such as `destroy`, would read as a warning. */
const ACCESS = new Map([
  ["support", "Support pages only"],
  ["view", "Read-only access"],
  ["operate", "Operator's access"],
  ["destroy", "Full access"],
]);

/** The views of the program's own pages, by `pages/NAME`. @type {Map<string, View>} */
const programViews = new Map();
/** The address of the test player, under `milletctl dev`. @type {string | undefined} */
let testPlayer;
const view = byId("view");
const finder = h("input", {
  name: "grain",
  list: "types",
  placeholder: "Open a grain: TYPE/KEY",
  "aria-label": "Open a grain",
});
const knownTypes = h("datalist", { id: "types" });

function show() {
  if (!session.pages) return;
  const own = session.pages.map(({ name, title }) => [`pages/${name}`, title, PAGE_ICON]);
  const entries = session.caller ? [...NAVIGATION, ...own] : own;
  const [home, homeTitle] = entries[0];
  const [, name = home, query] = location.hash.match(/^#\/([\w/]+)\??(.*)/) ?? [];
  const control = view.contains(document.activeElement) && document.activeElement?.getAttribute("name");
  document.querySelector("dialog")?.close();
  const icon = (/** @type {string} */ d) => svg("svg", { viewBox: "0 0 24 24", "aria-hidden": true }, svg("path", { d }));
  const links = entries.map(([to, title, d]) =>
    h("a", { href: address(to), "aria-current": [name, `${name}s`].includes(to) && "page" }, icon(d), title),
  );
  // In a tab of its own, the player stays online.
  update(byId("nav"), [links, testPlayer && h("a", { href: testPlayer, target: "_blank" }, icon(PLAYER_ICON), "Test player")]);
  // On a phone the menu is one row that scrolls.
  const current = byId("nav").querySelector("[aria-current]")?.getBoundingClientRect();
  if (current) byId("nav").scrollLeft += current.left + (current.width - innerWidth) / 2;
  const build = programViews.get(name) ?? (session.caller && VIEWS.get(name));
  const content = build?.(Object.fromEntries(new URLSearchParams(query)));
  replace(view, content ?? heading("No such view", link(`Go to the ${homeTitle.toLowerCase()}`, home)));
  document.title = `${view.querySelector("h1")?.textContent} · Millet`;
  // The control that has changed a filter keeps the focus.
  const first = /** @type {HTMLElement | null} */ (view.querySelector("[autofocus]") ?? view.querySelector("h1"));
  ((control && document.getElementsByName(control)[0]) || first)?.focus();
}

/** A page that fails shows its error, and the rest of the console works. @param {import("./api.js").ProgramPage} page */
async function loadPage({ name, title, files }) {
  for (const href of files.filter((file) => file.endsWith(".css")).map((file) => `pages/${name}/${file}`)) {
    if (!document.querySelector(`link[href="${href}"]`)) document.head.append(h("link", { rel: "stylesheet", href }));
  }
  const failed = (/** @type {unknown} */ error) => [heading(title, "This page has failed."), problem(error)];
  const module = await import(`./pages/${name}/main.js`).catch((error) => ({ default: () => failed(error) }));
  programViews.set(`pages/${name}`, (parameters) => {
    try {
      return module.default(parameters);
    } catch (error) {
      return failed(error);
    }
  });
}

/** @param {Record<string, string>} values */
function find({ grain }) {
  const [type, ...rest] = grain.trimStart().split("/");
  const key = rest.join("/");
  location.hash = rest.length ? address(key ? "grain" : "grains", { type, key }) : address("grains", { key: grain });
  finder.value = "";
}

async function health() {
  const cluster = await status().catch((error) => `${error.message}`);
  if (typeof cluster === "string") return [cluster, badge("no status", "bad")];
  update(
    knownTypes,
    cluster.types.toSorted(byType).map(({ type }) => h("option", { value: `${type}/` })),
  );
  const [word, node] = [lastWord(cluster.health), cluster.nodes.find(({ id }) => id === session.caller?.node)];
  return [
    node && `Connected to ${node.name}`,
    word === "ok" ? badge("healthy", "good") : badge(word, word === "down" ? "bad" : "warn"),
  ];
}

async function enter() {
  const waiting = heading("Millet console", "Connecting…");
  replace(view, waiting);
  let token;
  try {
    token = await listPages();
    if (token.role !== "support") session.caller = await ask("GetCaller", {});
    else if (!token.pages.length) return signOut("This node has no page for the role support.");
    await Promise.all(token.pages.map(loadPage));
  } catch (error) {
    // `signOut` may have shown its form already.
    if (waiting.isConnected)
      replace(view, [heading("The console cannot open", ""), problem(error), button("Try again", enter)]);
    return;
  }
  session.pages = token.pages;
  testPlayer = token.player;
  const permission = lastWord(session.caller?.permission ?? token.role);
  const who = h(
    "p",
    { title: `Permission: ${permission}` },
    h("b", {}, token.name || (session.token() ? "Unnamed token" : "No token")),
    ACCESS.get(permission) ?? `Permission: ${permission}`,
  );
  forgetStatus();
  document.body.className = "entered";
  replace(byId("caller"), [who, session.token() && button("Sign out", () => signOut(""))]);
  byId("cluster").style.display = session.caller ? "" : "none";
  replace(byId("health"), session.caller && panel(3000, health));
  show();
}

/** @param {string} why */
function signOut(why) {
  session.caller = session.pages = undefined;
  programViews.clear();
  session.setToken("");
  document.body.className = "";
  document.querySelector("dialog")?.close();
  for (const id of ["health", "outcomes"]) replace(byId(id), []);
  const input = h("input", { name: "token", type: "password", required: true, pattern: "[ -~]+" });
  const signIn = () => {
    session.setToken(input.value.trim());
    enter();
  };
  replace(view, [
    heading("Sign in to Millet", "Use a token with the role support, view, operate or destroy. It stays in this tab."),
    why && problem(why),
    isSecureContext
      ? form(signIn, field("Token", input), h("button", { class: "primary" }, "Sign in"))
      : problem("A token would cross the network in plaintext. Use TLS, or forward the port to localhost."),
  ]);
  input.focus();
}

session.onSignedOut = signOut;
replace(byId("find"), form(find, finder, h("kbd", { "aria-hidden": true }, "/"), knownTypes));
byId("skip").onclick = () => view.querySelector("h1")?.focus();
byId("pause").onclick = () => {
  polling.isPaused = !polling.isPaused;
  byId("pause").classList.toggle("primary", polling.isPaused);
  replace(byId("pause"), polling.isPaused ? "Resume" : "Pause");
};
addEventListener("hashchange", show);
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || document.activeElement?.matches("input, textarea")) return;
  event.preventDefault();
  finder.focus();
});
enter();
