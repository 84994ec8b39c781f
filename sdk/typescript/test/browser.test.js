// The SDK in Chromium, against real nodes: what a tab goes through.
/* global window, me -- in the functions that run in the page */

import { deepEqual, equal } from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, describe, test } from "node:test";
import { connect } from "@millet/client";
import { buildSync } from "esbuild";
import WebSocket from "ws";
import { Player, network, startChromium, startNode, token, until } from "./rig.js";

const web = createServer((request, response) => {
  const isScript = request.url === "/sdk.js";
  response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
  response.end(isScript ? readFileSync("dist/esm/index.js") : "<!doctype html>");
});
await once(web.listen(0, "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${web.address().port}`;
// No heartbeat of `node` comes during a test, so only the SDK can find a dead connection.
const [browser, node] = await Promise.all([
  startChromium(),
  startNode({ MILLET_NODE_CLIENT_ORIGINS: origin, MILLET_NODE_CLIENT_HEARTBEAT_MS: "600000" }),
]);
const strict = await node.startGateway({ MILLET_NODE_CLIENT_ORIGINS: origin, MILLET_NODE_CLIENT_HEARTBEAT_MS: "1000" });
const friend = await connect(node.url, { WebSocket, token: token("friend"), patience: 20_000 });
const context = await browser.newContext();

async function tab(t, user, url, options) {
  const page = await context.newPage();
  t.after(() => page.close());
  await page.goto(origin);
  const enter = () =>
    page.evaluate(async ([url, options]) => {
      window.me = await (await import("/sdk.js")).connect(url, options);
      window.heard = [];
      me.on("note", (note) => heard.push(note.text));
      me.on("gap", () => heard.push("gap"));
      await new Promise((resolve) => me.on("state", (state) => resolve(heard.push(state))));
    }, [url, { token: token(user), ...options }]);
  await enter();
  const heard = () => page.evaluate("heard");
  const hears = (last) => until(async () => (await heard()).includes(last)).then(heard);
  return { page, enter, hears, push: (text) => friend.grain(Player).push({ user, text }) };
}

function addShelf(page) {
  const { outputFiles } = buildSync({ entryPoints: ["test/shelf.js"], bundle: true, globalName: "shelf", write: false });
  return page.addScriptTag({ content: outputFiles[0].text });
}

describe("in Chromium", { concurrency: 3 }, () => {
  after(async () => {
    await Promise.all([friend.close(), browser.close()]);
    await Promise.all([node.stop(), strict.stop(), web.close()]);
  });

  test("a tab whose timers do not run, as a hidden one, stays connected", async (t) => {
    const net = await network(t, strict);
    const { page, hears, push } = await tab(t, "hidden", net.url);
    await page.evaluate(() => {
      for (let timer = setTimeout(() => {}); timer > 0; timer--) clearTimeout(timer);
      window.setTimeout = window.setInterval = () => 0;
    });
    let beats = 0;
    net.cutsAt = (bytes) => void (beats += bytes.includes("\x03\0\0\x01\x01"));
    await until(() => beats > 4);
    await push("still here");
    deepEqual(await hears("still here"), ["online", "still here"]);
  });

  test("a frozen tab that the gateway has dropped resumes when it thaws", async (t) => {
    const net = await network(t, strict);
    const { page, hears, push } = await tab(t, "frozen", net.url);
    const devtools = await context.newCDPSession(page);
    let isDropped = false;
    net.cutsAt = (bytes) => void (isDropped ||= bytes.includes('"error":"heartbeat"'));
    // Chromium does not freeze a tab that is driven by a test. The debugger stops it just as well.
    await devtools.send("Debugger.enable");
    await devtools.send("Debugger.pause");
    await until(() => isDropped);
    await push("meanwhile");
    await devtools.send("Debugger.resume");
    deepEqual(await hears("meanwhile"), ["online", "resuming", "online", "meanwhile"]);
  });

  const hints = {
    "a sleep": "{ const now = Date.now; Date.now = () => now() + 20_000; }",
    online: "dispatchEvent(new Event('online'))",
    visibilitychange: "document.dispatchEvent(new Event('visibilitychange'))",
  };
  for (const [name, hint] of Object.entries(hints)) {
    test(`after ${name} a dead connection is found without a request`, async (t) => {
      const net = await network(t, node);
      const { page, hears, push } = await tab(t, name, net.url, { patience: 1000 });
      net.silence();
      await push("meanwhile");
      await page.evaluate(hint);
      deepEqual(await hears("meanwhile"), ["online", "resuming", "online", "meanwhile"]);
    });
  }

  test("a reload resumes with exactly what was missed, though the old connection looks alive", async (t) => {
    const net = await network(t, node);
    const { page, enter, hears, push } = await tab(t, "reloader", net.url);
    await push("before");
    await hears("before");
    net.silence();
    await page.reload();
    await push("meanwhile");
    await enter();
    deepEqual(await hears("meanwhile"), ["online", "meanwhile"]);
    await friend.grain(Player).kick({ user: "reloader", reason: "enough" });
    await hears("offline");
    equal(await page.evaluate("sessionStorage.length"), 0);
  });

  test("React draws a view, and again only the rows that have changed, also after a reconnect", async (t) => {
    const net = await network(t, node);
    const { page } = await tab(t, "react", net.url);
    const complaints = [];
    page.on("pageerror", (error) => complaints.push(error));
    page.on("console", (line) => line.type() === "error" && !line.text().includes("WebSocket") && complaints.push(line.text()));
    await addShelf(page);
    const till = friend.grain({ name: "test.Till" }, "react");
    const show = (counts) => till.show({ json: JSON.stringify(Object.entries(counts).map(([id, count]) => ({ id, count }))) });
    const draws = async (text, rows) => {
      await until(async () => (await page.textContent("main")) === text);
      deepEqual(await page.evaluate("[...shelf.drawn].filter((id) => shelf.drawn.delete(id))"), rows);
    };

    equal(await page.evaluate("shelf.render({})"), "waiting");
    await show({ axe: 1, bow: 1 });
    await page.evaluate("shelf.render({ me, name: 'test.Till.own' })");
    await draws("current axe=1 bow=1", ["axe", "bow"]);
    await show({ gem: 1, axe: 1, bow: 2 });
    await draws("current gem=1 axe=1 bow=2", ["gem", "bow"]);
    net.down();
    await draws("waiting gem=1 axe=1 bow=2", []);
    await show({ gem: 1, axe: 5, bow: 2 });
    net.up();
    await draws("current gem=1 axe=5 bow=2", ["axe"]);
    equal(await page.evaluate("shelf.render({ me, name: 'test.Till.own', key: 'remounted' })"), "current gem=1 axe=5 bow=2");
    equal(await page.evaluate("shelf.render({ me, name: 'test.Till/x.shared', key: 'remounted' })"), "waiting");
    await draws("not_in_room", ["gem", "axe", "bow"]);
    await page.evaluate("shelf.render(null)");
    const left = await page.evaluate("['test.Till.own', 'test.Till/x.shared'].map((name) => shelf.view(me, name).read())");
    deepEqual([left, complaints], [[{ isCurrent: false }, { isCurrent: false }], []]);
  });

  test("React draws the user and the state, through a login by an open method, an outage and a logout", async (t) => {
    const net = await network(t, node);
    const { page } = await tab(t, "nobody", net.url, { token: undefined });
    const shows = (text) => until(async () => (await page.textContent("main")) === text);
    await addShelf(page);
    equal(await page.evaluate("shelf.renderBadge(null)"), "undefined resuming");
    equal(await page.evaluate("shelf.renderBadge(me)"), "undefined online");
    await page.evaluate(() => me.request("test.Player.sign_in", { user: "hooked", password: "secret" }));
    await shows("hooked online");
    net.down();
    await shows("hooked resuming");
    net.up();
    await shows("hooked online");
    await page.evaluate(() => me.close());
    await shows("undefined offline");
  });

  test("a page whose origin is not listed is not let in, and the error names the setting", async (t) => {
    const gateway = await node.startGateway({ MILLET_NODE_CLIENT_ORIGINS: "https://play.example" });
    t.after(() => gateway.stop());
    const outcome = () => tab(t, "stranger", gateway.url, { timeout: 1500 }).then(() => "let in", String);
    await until(async () => (await outcome()).includes("node.client_origins"));
  });
});
