// The clients of `milletctl new`, each against the template's real server. `check` runs this in sdk/typescript.
// SCREENSHOTS names a folder for pictures.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { startChromium, until } from "../../../sdk/typescript/test/rig.js";
import { run, startProject, token } from "./project.mjs";

const axe = createRequire(resolve("package.json"))("axe-core");
const PHONE = { width: 390, height: 800 };

/** Checks a page at a desk's width and a phone's, and leaves it at the phone's. */
async function fits(page, name) {
  for (const size of [{ width: 1280, height: 720 }, PHONE]) {
    await page.setViewportSize(size);
    ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), `${name} is too wide`);
    if (process.env.SCREENSHOTS) {
      await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${size.width}.png`), fullPage: true });
    }
  }
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate("axe.run()");
  deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

async function newContext(browser) {
  const context = await browser.newContext();
  context.setDefaultTimeout(60_000);
  return context;
}

/** Opens a page while no node runs, and moves its clock beyond the 30 s for which `connect` waits. */
async function openEarly(context, url) {
  const page = await context.newPage();
  await page.clock.install();
  await page.addInitScript(`WebSocket = class extends WebSocket {
    constructor(url) { super(url); globalThis.hasDialled = true; }
  }`);
  await page.goto(url);
  await until(() => page.evaluate("globalThis.hasDialled"));
  await page.clock.fastForward(31_000);
  return page;
}

test("the page waits for the first build, plays, fits a phone, and leads to a console that does too", async (t) => {
  const browser = await startChromium();
  t.after(() => browser.close());
  let early, player;
  const project = await startProject(t, "game", async ({ page }) => {
    early = await openEarly(await newContext(browser), page);
    player = await openEarly(await newContext(browser), `${page}/.millet/player/`);
  });
  await early.locator("#login").waitFor();
  await player.getByText("online").waitFor();
  await player.locator("option", { hasText: "game.Race.tap" }).waitFor({ state: "attached" });
  await Promise.all([early.close(), player.close()]);

  const context = await newContext(browser);
  let page;
  for (const [name, taps] of [["bob", 4], ["ada", 7]]) {
    page = await context.newPage();
    await page.goto(project.page);
    await page.fill("#name", name);
    if (name === "ada") await fits(page, "login");
    await page.press("#name", "Enter");
    for (let n = 0; n < taps; n++) await page.click("#tap");
    await page.getByText(`${name}: ${taps}`).waitFor();
  }
  equal(await page.textContent("#board"), "ada: 7bob: 4");
  await fits(page, "game");

  [page] = await Promise.all([page.waitForEvent("popup"), page.getByRole("link", { name: "Open the console" }).click()]);
  match(await page.innerText("#caller:has(b)"), /^No token\s+Full access$/);
  await page.getByLabel("Open a grain").fill("game.Race/lobby");
  await page.keyboard.press("Enter");
  await page.getByText('"ada"').waitFor();
  await fits(page, "console");
  ok((await page.locator("#view").boundingBox()).y < PHONE.height / 4, "the menu fills a phone's first screen");

  [page] = await Promise.all([page.waitForEvent("popup"), page.getByRole("link", { name: "Test player" }).click()]);
  await t.test("the test player logs in, calls, watches and hears", () => tryTestPlayer(page));
});

/** Ada has seven taps in the lobby. */
async function tryTestPlayer(page) {
  const card = (title) => page.getByRole("region", { name: title, exact: true });
  const shows = (title, text) => card(title).filter({ hasText: text }).waitFor();
  const submit = async (title, method, key, args) => {
    await card(title).locator("select").selectOption(method);
    await card(title).getByLabel("Key").fill(key);
    if (args) await card(title).locator("textarea").fill(args);
    await card(title).locator("form button").click();
  };
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  await shows("Session", "online");
  const offered = await card("Call").locator("option").allTextContents();
  deepEqual(offered, ["game.Login.enter", "game.Race.join", "game.Race.tap", "test.Echo.push", "test.Echo.write"]);
  deepEqual(JSON.parse(await page.inputValue("textarea")), { name: "" });

  await submit("Call", "game.Race.tap", "lobby");
  await shows("Call", "not_logged_in");
  for (const [args, why] of [["{", "not JSON"], ["[]", "as an object"], ['{"n": 9007199254740993}', "rounded"]]) {
    await submit("Call", "game.Login.enter", "", args);
    await shows("Call", why);
  }
  await submit("Call", "game.Login.enter", "", '{"name": "<b>cy"}');
  await shows("Session", "<b>cy");
  await submit("Call", "game.Race.join", "lobby");
  await shows("Session", "race:lobby");
  await submit("Views", "game.Race.board", "lobby");
  await shows("Views", '"ada": 7');
  await submit("Call", "game.Race.tap", "lobby");
  await shows("Views", '"<b>cy": 1');
  for (const event of ["gift", "state"]) {
    await submit("Call", "test.Echo.push", "", JSON.stringify({ event, text: `a ${event}` }));
    await shows("Answers and events", `"a ${event}"`);
  }
  await submit("Call", "test.Echo.write", "", '{"text": "dear cy"}');
  await page.getByLabel("Name of a confirmed push").fill("letter");
  await page.keyboard.press("Enter");
  await shows("Answers and events", '"dear cy"');
  await fits(page, "player");

  await page.getByRole("button", { name: "Log out" }).click();
  await shows("Session", /not logged in.*online/);
  await page.getByLabel("Token").fill("no token");
  await page.getByRole("button", { name: "Log in" }).click();
  await shows("Answers and events", "bad_token");
  await shows("Session", /not logged in.*online/);
  await page.getByLabel("Token").fill(token("dee"));
  await page.keyboard.press("Enter");
  await shows("Session", "dee");
  deepEqual(errors, []);
}

test("the React client builds, waits for the server's first build, and passes its own tests", async (t) => {
  const browser = await startChromium();
  t.after(() => browser.close());
  let npm, early;
  const { dir } = await startProject(t, "react", async ({ dir, page, gateway }) => {
    npm = (...args) => run(join(dir, "web"), { VITE_GATEWAY: gateway }, "npm", ...args);
    await npm("install", "--prefer-offline", "--no-audit", "--no-fund");
    await npm("run", "build");
    early = await openEarly(await newContext(browser), page);
  });
  await early.locator("#login").waitFor();
  match(await npm("test"), /Tests +3 passed/);
  const inNode = `import("@millet/client").then(({ connect }) => console.log(typeof connect))`;
  match(await run(join(dir, "web"), {}, process.execPath, "--eval", inNode), /^function/);
});

test("the Godot client waits for the first build, and passes its own test, with warnings as errors", async (t) => {
  let godot, early;
  const has = (dir, step) => until(() => existsSync(join(dir, "godot", step)));
  const { dir, reset } = await startProject(t, "godot", async ({ dir, gateway }) => {
    cpSync("../godot/test/warnings.cfg", join(dir, "godot/override.cfg"));
    cpSync("../../ctl/tests/clients/godot", join(dir, "godot"), { recursive: true });
    const home = join(dir, ".home");
    const env = { MILLET_GATEWAY: gateway, XDG_CONFIG_HOME: home, XDG_DATA_HOME: home, XDG_CACHE_HOME: home };
    godot = (...args) => run(dir, env, process.env.GODOT, "--path", "godot", "--headless", "--no-header", ...args);
    await godot("--import");
    early = godot("early.tscn");
    await Promise.race([early, has(dir, "timed-out")]);
  });
  await Promise.race([early, has(dir, "logged-in")]);
  reset();
  equal((await early).trim(), "passed");
  equal((await godot("test.tscn")).trim(), "passed");
});
