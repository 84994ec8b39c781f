// The kit's support desk in Chromium, on the arena's three nodes. SCREENSHOTS names a folder for pictures.

import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { connect } from "@millet/client";
import axe from "axe-core";
import WebSocket from "ws";
import { scratch, start, startChromium, until } from "./rig.js";

const MARKUP = `<img src=x onerror=alert(1)>&"`;
const TOKENS = { sue: "sue-is-support-0123456789", ann: "ann-may-destroy-0123456789" };

const browser = await startChromium();
after(() => browser.close());
writeFileSync(join(scratch, "tokens"), `support ${TOKENS.sue} sue\ndestroy ${TOKENS.ann} ann\n`, { mode: 0o600 });
const arena = await start("arena", [], {
  MILLET_CLUSTER_SESSION_TTL_MS: "30000",
  MILLET_SECURITY_TOKENS_FILE: join(scratch, "tokens"),
});
after(() => arena.stop("SIGINT"));
const [gameUrl, consoleUrl] = arena.line.match(/http:\S+/g);
const gateway = `ws://${(await (await fetch(gameUrl)).text()).match(/127\.0\.0\.1:\d+/)}`;

const card = (page, title) => page.locator(`section[aria-label="${title}"]`);
const button = (within, text) => within.locator(`button:text-is("${text}")`);
const shows = (within, text) => within.filter({ hasText: text }).waitFor();
const balance = (player) => player.request("kit.Wallet.balance", {});

function post(name, path, args = {}) {
  const headers = {
    "content-type": "application/json",
    "millet-console": "1",
    authorization: `Bearer ${TOKENS[name]}`,
  };
  return fetch(`${consoleUrl}api/${path}`, { method: "POST", headers, body: JSON.stringify(args) });
}

/** Asks as the game's operator. It repeats a request that a slow machine has not answered in time. */
async function prepare(path, args) {
  let response;
  await until(async () => (response = await post("ann", path, args)).ok || console.warn(await response.text()));
  return response.json();
}

/** A guest with these goods, whose name has reached the index. */
async function newPlayer(t, name, grant) {
  const me = await connect(gateway, { WebSocket });
  t.after(() => me.close());
  await until(() => me.request("kit.Login.device", { secret: name.repeat(11) }).catch(console.warn));
  await me.request("kit.Account.rename", { name });
  await prepare("pages/kit.Desk/0/submit", { id: name, user: me.user, reason: "welcome", order: { grant } });
  await until(async () => (await prepare("pages/kit.Desk/0/search", { text: name })).found.length);
  await prepare("pages/kit.Desk/0/player", { user: me.user });
  return me;
}

async function signIn(t, name, hash = "", url = consoleUrl) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
  context.setDefaultTimeout(60_000);
  const errors = [];
  context.on("weberror", (event) => errors.push(event.error()));
  t.after(() => context.close().then(() => deepEqual(errors, [])));
  const page = await context.newPage();
  await page.goto(url + hash);
  await page.fill("[name=token]", TOKENS[name]);
  await page.keyboard.press("Enter");
  return page;
}

/** Saves a picture, and lets axe-core look. */
async function review(page, name) {
  await page.waitForSelector("[aria-busy=true]", { state: "detached" });
  const folder = process.env.SCREENSHOTS;
  if (folder) await page.screenshot({ path: join(folder, `desk-${name}.png`), fullPage: true });
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate("axe.run()");
  deepEqual(
    violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${name}, ${id}: ${html}`)),
    [],
  );
  ok(!/\{\s*"/.test(await page.innerText("body")), `${name} shows JSON`);
}

/** Opens a form and fills it. Returns its button. */
async function fill(page, verb, values) {
  await button(page.locator("main"), verb).click();
  for (const [name, value] of Object.entries(values)) await page.fill(`dialog [name=${name}]`, value);
  return button(page.locator("dialog"), verb);
}

test("support gets from a name to the return of a traded ruby in four clicks", async (t) => {
  const [ada, bob] = [await newPlayer(t, "Ada", { ruby: 1, topaz: 3 }), await newPlayer(t, "Bob", { jade: 1 })];
  await ada.request("arena.Market/0.offer", { give: "ruby", want: "jade" });
  await bob.request("arena.Market/0.take", { id: 1 });
  deepEqual(await balance(bob), { ruby: 1 });

  const page = await signIn(t, "sue");
  await page.waitForSelector("[name=text]:focus");
  await page.evaluate("clicks = 0; addEventListener('click', () => clicks++)");
  await page.keyboard.insertText("ada");
  await button(page, "Search").click();
  await shows(card(page, "Players"), "Ada");
  await review(page, "search");
  await page.getByRole("link", { name: "Ada" }).click();
  const trade = card(page, "Ledger").locator("tr", { hasText: /Trade.*Bob.*−1 ruby/ });
  await trade.waitFor();
  const titles = ["Profile", "Goods", "Ledger", "Purchases", "Mail", "Scores", "Guild", "Sessions", "Changes by staff"];
  deepEqual(await page.locator("main h2").allTextContents(), titles);
  await button(trade, "Reverse").click();
  await page.keyboard.insertText("Ticket 7: tricked into this trade");
  await review(page, "reverse");
  await button(page.locator("dialog"), "Reverse").click();

  await shows(card(page, "Goods"), "1 ruby");
  await shows(trade, "reversed by");
  await shows(card(page, "Changes by staff").locator("tr"), /sue.*Reverse.*Ticket 7/);
  equal(await page.evaluate("clicks"), 4);
  deepEqual([await balance(ada), await balance(bob)], [{ ruby: 1, topaz: 3 }, { jade: 1 }]);
  await review(page, "player");
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize({ width: 390, height: 800 });
  await review(page, "phone");
  for (const part of [trade.locator(".badge").first(), button(card(page, "Ledger"), "Reverse").first()]) {
    const { x, width } = await part.boundingBox();
    ok(x >= 0 && x + width <= 390, "the ledger's amounts and buttons fit a phone");
  }
});

/** A node with chat and a shop, whose Google Play answers every token with a licence tester's purchase. */
async function startShop(t) {
  const purchase = {
    purchaseStateContext: { purchaseState: "PURCHASED" },
    productLineItem: [{ productId: "gold_100" }],
    testPurchaseContext: { fopType: "TEST" },
  };
  const play = createServer(({ url }, response) =>
    response.end(JSON.stringify(url === "/token" ? { access_token: "t", expires_in: 3599 } : purchase)),
  );
  await once(play.listen(0, "127.0.0.1"), "listening");
  t.after(() => play.close());
  const url = `http://127.0.0.1:${play.address().port}`;
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs8", format: "pem" });
  const node = await start("examples/desk-node", [], {
    PLAY_URL: url,
    PLAY_KEY: JSON.stringify({ client_email: "game", private_key: key, token_uri: `${url}/token` }),
    MILLET_CLUSTER_SESSION_TTL_MS: "30000",
    MILLET_NODE_ROLES: "meta,worker,gateway",
    MILLET_NODE_DATA_DIR: join(scratch, "shop"),
    MILLET_NODE_API_LISTEN: "",
    MILLET_SECURITY_TOKENS_FILE: join(scratch, "tokens"),
    ...Object.fromEntries(["PEER", "CLIENT", "ADMIN"].map((port) => [`MILLET_NODE_${port}_LISTEN`, "127.0.0.1:0"])),
  });
  t.after(() => node.stop());
  return JSON.parse(node.line);
}

test("support reads a report, removes its message, and lets a reviewer buy", async (t) => {
  const { client, admin } = await startShop(t);
  const guest = async (name) => {
    const me = await connect(`ws://${client}`, { WebSocket });
    t.after(() => me.close());
    await until(() => me.request("kit.Login.device", { secret: name.repeat(11) }).catch(console.warn));
    await me.request("kit.Account.rename", { name });
    return me;
  };
  const [ada, eve] = [await guest("Ada"), await guest("Eve")];
  // A user can be written to a moment after the first login.
  let id;
  const say = () => eve.request("kit.Chat.say", { user: ada.user, text: MARKUP }).catch(console.warn);
  await until(async () => (id = await say()));
  await ada.request("kit.Chat.report", { user: eve.user, id, reason: `Rude ${MARKUP}` });
  const buy = (token) => ada.request("kit.Purchases.google", { product: "gold_100", token });
  await rejects(buy("first"), ({ details }) => details.code === "forbidden");

  const page = await signIn(t, "sue", "#/pages/desk", `http://${admin}/console/`);
  await shows(card(page, "Reports").locator("tr"), /Eve.*Rude <img.*<img/);
  await shows(card(page, "Refused purchases"), "sandbox purchase");
  equal(await page.locator("main img").count(), 0);
  await review(page, "queues");
  await page.setViewportSize({ width: 390, height: 800 });
  await review(page, "queues-phone");
  const submit = async (opener, verb = opener) => {
    await button(page.locator("main"), opener).click();
    await page.fill("dialog [name=reason]", "Ticket 12");
    await button(page.locator("dialog"), verb).click();
    await shows(page.locator(".note.good"), `Done: ${verb}`);
  };
  await submit("Remove message", "Remove");
  await until(async () => !(await ada.request("kit.Chat.history", { user: eve.user })).some((it) => it.id === id));
  await shows(card(page, "Reports"), "removed");
  await submit("Close", "Close report");
  await shows(card(page, "Reports"), "No open reports");
  await submit("Credit");
  await submit("Allow sandbox");
  await buy("second");
  deepEqual(await balance(ada), { gold: 200 });
});

test("a form counts once, markup stays text, and numbers stay exact", async (t) => {
  const cyd = await newPlayer(t, "Cyd", { gold: Number.MAX_SAFE_INTEGER });
  const { user } = cyd;
  const argumentsJson = `{"scores": [["${user}", 9007199254740993]]}`;
  await prepare("CallGrain", { name: { type: "kit.Rank", key: "points" }, method: "import", argumentsJson });
  await until(async () => (await prepare("pages/kit.Desk/0/player", { user })).scores.length);
  const page = await signIn(t, "sue", `#/pages/desk?user=${user}`);
  const dialog = page.locator("dialog");
  await shows(card(page, "Scores"), "9,007,199,254,740,993");
  await shows(card(page, "Goods"), "9,007,199,254,740,991 gold");

  const grant = await fill(page, "Grant", { kind: MARKUP, amount: "2", reason: MARKUP });
  await grant.evaluate((element) => (element.click(), element.click()));
  await shows(card(page, "Goods"), `2 ${MARKUP}`);

  // The node takes the order, and its answer is lost.
  const lose = (route) =>
    post("sue", "pages/kit.Desk/0/submit", route.request().postDataJSON()).then(() => route.abort());
  await page.route("**/submit", lose, { times: 1 });
  await (await fill(page, "Grant", { kind: "sword", amount: "1", reason: "Ticket 8" })).click();
  await shows(dialog, "may have taken effect");
  await page.reload();
  await shows(card(page, "Goods"), "1 sword");
  await button(page, "Grant").click();
  await review(page, "retry");
  await button(dialog, "Try again").click();
  await dialog.waitFor({ state: "detached" });
  deepEqual(await balance(cyd), { gold: Number.MAX_SAFE_INTEGER, [MARKUP]: 2, sword: 1 });

  await (await fill(page, "Rename", { name: "<i>Dee</i>", reason: "Ticket 9" })).click();
  await shows(dialog.getByRole("alert"), /^a name has letters/);
  await page.fill("dialog [name=name]", "Dee");
  await page.keyboard.press("Enter");
  await shows(page.locator("h1"), "Dee");

  await (await fill(page, "Ban", { message: MARKUP, reason: "Ticket 10" })).click();
  await shows(page.locator(".note", { hasText: "Banned until" }), MARKUP);
  await review(page, "banned");
  equal(await page.locator("main img").count(), 0);
  await (await fill(page, "Lift ban", { reason: "Ticket 11" })).click();
  await button(page, "Ban").waitFor();

  const records = await prepare("pages/kit.Desk/0/history", { user });
  const changes = records.filter(({ act, token }) => token === "sue" && act.kind !== "inspect");
  deepEqual(
    changes.map(({ act, by }) => `${act.kind} ${by.reason}`),
    ["unban Ticket 11", "ban Ticket 10", "rename Ticket 9", "grant Ticket 8", `grant ${MARKUP}`],
  );
});

// kit/tests/desk.rs has the port `api` and the metrics.
test("the role support is refused everything else", async (t) => {
  const page = await signIn(t, "sue", "#/nodes");
  await shows(page.locator("h1"), "No such view");
  deepEqual(await page.locator("#nav a").allTextContents(), ["Support desk"]);

  const types = readFileSync("../../admin/page/admin.d.ts", "utf8");
  const methods = types.match(/\w+(?=: \[)/g);
  ok(methods.includes("DrainNode") && methods.includes("GetState"));
  for (const method of methods) match((await (await post("sue", method)).json()).message, /not authenticated/, method);
  for (const path of ["kit.Gm/0/erase", "kit.Gm/0/act_for_desk", "kit.Wallet/ada/credit", "kit.Rank/points/top"]) {
    equal((await post("sue", `pages/${path}`)).status, 403, path);
  }
  await rejects(connect(gateway, { WebSocket, token: TOKENS.sue }).then((me) => me.close()));

  const operator = await signIn(t, "ann", "#/nodes");
  await shows(operator.locator("main"), "node-3");
  await operator.getByRole("link", { name: "Support desk" }).click();
  await shows(operator.locator("h1"), "Support desk");
});
