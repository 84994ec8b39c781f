// The console of admin in Chromium, against real nodes. SCREENSHOTS names a folder for pictures.

import { deepEqual, equal, match, ok } from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { connect } from "@millet/client";
import axe from "axe-core";
import WebSocket from "ws";
import { Player, scratch, startChromium, startNode, token, until } from "./rig.js";

const MARKUP = `<img src=x onerror=alert(1)>/&#%"`;
const HOSTILE = `${MARKUP}\u202e\u001b[2J`;
const HERO = { type: "game.Hero", key: MARKUP };
const TOKENS = { ann: "ann-may-operate-0123456789", vic: "vic-may-view-0123456789" };
const BASICS = { MILLET_NODE_ADMIN_LISTEN: "127.0.0.1:0", HEROES: "true" };

const browser = await startChromium();
after(() => browser.close());

async function newPage(t) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1360, height: 850 } });
  context.setDefaultTimeout(60_000);
  t.after(() => context.close());
  return context.newPage();
}

/** Asks as the page does, for what the page does not offer. */
const ask = (page, ...args) => page.evaluate(async (args) => (await import("./api.js")).ask(...args), args);
const call = (page, method, args, metadata) =>
  ask(page, "CallGrain", { name: HERO, method, argumentsJson: JSON.stringify(args) }, metadata);
/** Repeats a call that a slow machine has not answered in time. */
const insist = (...args) => until(() => call(...args).catch(console.warn));
const card = (page, title) => page.locator(`section[aria-label="${title}"]`);
const button = (within, text) => within.locator(`button:text-is("${text}"):not([aria-disabled=true])`);
const hasFocus = (locator) => locator.evaluate((element) => element.matches(":focus-visible"));

/** Waits for a text. A list that does not poll is loaded again, as a person would. */
function shows(within, text) {
  return until(async () => {
    if (await within.filter({ hasText: text }).count()) return true;
    const again = within.locator("[aria-busy=false] button", { hasText: /Refresh|Try again/ });
    await again.evaluateAll((buttons) => buttons[0]?.click());
  }).catch(async () => ok(false, `${text} is not in: ${await within.page().innerText("body")}`));
}

/** Reaches a control with the tab key alone, and presses Enter. */
async function press(control) {
  const { keyboard } = control.page();
  await until(async () => {
    const place = await control.evaluate((element) =>
      element.compareDocumentPosition(element.ownerDocument.activeElement),
    );
    const FOLLOWING = 4;
    return place === 0 || keyboard.press(place & FOLLOWING ? "Shift+Tab" : "Tab");
  });
  await keyboard.press("Enter");
}

async function open(page, view) {
  if (process.env.SCREENSHOTS) {
    const name = page.url().match(/#\/(\w+)/)?.[1] ?? "start";
    await page.screenshot({ path: join(process.env.SCREENSHOTS, `console-${name}.png`), fullPage: true });
  }
  await page.focus("#skip");
  await press(page.locator(`#nav a:text-is("${view}")`));
  await page.waitForSelector(`#nav a[aria-current]:text-is("${view}")`);
}

/** At a phone's width, where the tables scroll. */
async function isAccessible(page) {
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 800 });
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate("axe.run()");
  await page.setViewportSize(size);
  deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
}

/** Only tables may scroll sideways. */
async function fitsPhone(page, name) {
  const size = page.viewportSize();
  for (const width of [1280, 390]) {
    await page.setViewportSize({ width, height: 800 });
    const folder = process.env.SCREENSHOTS;
    if (folder) await page.screenshot({ path: join(folder, `console-${name}-${width}.png`), fullPage: true });
    ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"));
  }
  await page.setViewportSize(size);
}

/** Whether a part of a table shows without scrolling sideways. */
const isInSight = (part) =>
  part.evaluate((it) => it.getBoundingClientRect().right <= it.closest(".table").getBoundingClientRect().right + 1);

async function signIn(page, secret) {
  await page.waitForSelector("[name=token]:focus");
  await page.keyboard.insertText(secret);
  await page.keyboard.press("Enter");
}

async function confirm(page, verb, outcome) {
  await press(button(page.locator("dialog"), verb));
  await shows(page.locator("dialog [role=status]"), outcome);
  await page.keyboard.press("Escape");
  await page.waitForSelector("dialog", { state: "detached" });
}

test("an operator sees and steers a cluster with TLS and tokens, by keyboard", async (t) => {
  writeFileSync(join(scratch, "tokens"), `operate ${TOKENS.ann} ann\nview ${TOKENS.vic} vic\n`, { mode: 0o600 });
  const named = (name) => ({
    ...BASICS,
    MILLET_NODE_NAME: name,
    MILLET_SECURITY_DEV_CA_DIR: join(scratch, "ca"),
    MILLET_SECURITY_TOKENS_FILE: join(scratch, "tokens"),
    MILLET_SECURITY_CLIENT_PLAINTEXT: "true",
  });
  const first = await startNode(named("first"));
  t.after(() => first.stop());
  // It is no member and hosts no grain, so it has to ask the others for everything.
  const front = await first.startGateway(named("front"));
  t.after(() => front.stop());
  const [page, errors] = [await newPage(t), []];
  page.on("pageerror", (error) => errors.push(error));
  page.on("console", (line) => /Content Security|Trusted/.test(line.text()) && errors.push(line.text()));
  const heroAddress = `https://${front.admin}/console/#/grain?${new URLSearchParams(HERO)}`;

  await t.test("signs in", async () => {
    await page.goto(`https://${front.admin}`);
    await signIn(page, "no-token-of-this-cluster");
    await shows(page.getByRole("alert"), "the token is unknown");
    await signIn(page, TOKENS.ann);
    await shows(page.locator(".tiles"), "2 of 2");
    equal(await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"), "h2");
    // A second run would park a second message.
    for (let n = 0; n < 2; n++) await insist(page, "equip", { text: HOSTILE }, { "millet-request-id": "7".repeat(32) });
    await insist(page, "hunt", { from: 0, to: 60 });
  });

  await t.test("sees all of a grain, with its text as text", async () => {
    await open(page, "Parked messages");
    await shows(card(page, "Inboxes"), MARKUP);
    await press(card(page, "Inboxes").getByRole("link"));
    await press(page.getByLabel("Show rows of bag"));
    equal(page.url(), heroAddress);
    await shows(card(page, "Timeline"), /equip.*bag, motto/);
    await press(page.getByLabel("Show change 1"));
    for (const title of ["State", "Inbox", "Rows of bag", "Change 1"]) {
      await shows(card(page, title), /<img src=x.*\\u\{202e\}/);
    }
    ok(!(await page.textContent("main")).includes("\u202e"));
    equal(await page.locator("main img").count(), 0);
    await press(button(card(page, "Rows of bag"), "Next"));
    await shows(card(page, "Rows of bag"), "[59]");
    equal(await card(page, "Rows of bag").locator("tbody tr").count(), 10);
    await shows(card(page, "Reminders"), "interest");
    await shows(card(page, "Lease history"), "granted");
  });

  await t.test("calls it, and retries its message", async () => {
    await press(button(page, "Call"));
    await page.waitForSelector("dialog select:focus");
    for (const key of ["ArrowDown", "Tab", "Control+a"]) await page.keyboard.press(key);
    await page.keyboard.insertText('{"gold": 18446744073709551615}');
    await confirm(page, "Call", "18446744073709551615");
    ok(await hasFocus(button(page, "Call")));
    await press(button(page, "Retry"));
    await confirm(page, "Retry", "Done");
    await shows(page.locator(".state"), /^gold18446744073709551608$/);
    match(await call(page, "pay", { gold: 1, excuse: "" }).catch(String), /has not run/);
  });

  await t.test("finds a paused task, and retries and cancels it", async () => {
    const argumentsJson = JSON.stringify({ text: HOSTILE });
    const begin = { name: { type: "game.Quest", key: "1" }, method: "begin", argumentsJson };
    await until(() => ask(page, "CallGrain", begin, { "millet-request-id": "8".repeat(32) }).catch(console.warn));
    await open(page, "Tasks");
    await page.getByLabel("Type").selectOption("game.Quest");
    await page.getByLabel("State").selectOption("Paused or stuck");
    await press(page.locator("button[name=show]"));
    await shows(card(page, "Tasks"), /pausedgame\.Quest\/1travel1.*<img src=x.*\\u\{202e\}/);
    await fitsPhone(page, "tasks");
    await press(card(page, "Tasks").getByRole("link").first());
    await shows(card(page, "Steps"), "hiredone1");
    await shows(card(page, "Status"), /no try left: <img src=x.*progress"<img/);
    ok(!(await page.textContent("main")).includes("\u202e"));
    equal(await page.locator("main img").count(), 0);
    await fitsPhone(page, "task");
    await isAccessible(page);
    await press(button(page, "Retry"));
    await confirm(page, "Retry", /Done: the paused task \d+ goes on now/);
    await press(button(page, "Cancel"));
    await confirm(page, "Cancel the task", "its compensations run");
    await shows(card(page, "Status"), /Statecancelled.*progress/);
    equal(await card(page, "Status").getByRole("button").count(), 0);
  });

  await t.test("queries an index by pages", async () => {
    await open(page, "Indexes");
    await shows(card(page, "Indexes"), "by_stagereadygame.Quest1goal");
    await fitsPhone(page, "indexes");
    await press(card(page, "Indexes").getByRole("link").first());
    await shows(card(page, "Entries"), /\[49, "<img src=x.*\\u\{202e\}/);
    await press(button(card(page, "Entries"), "Next"));
    await shows(card(page, "Entries"), /Page 2.*\[59, /);
    await page.getByLabel("From").fill("seven");
    await press(page.locator("button[name=show]"));
    await shows(card(page, "Entries"), "write texts in quotes");
    await page.getByLabel("From").fill("57");
    await page.getByLabel("Order").selectOption("Highest first");
    await press(page.locator("button[name=show]"));
    await shows(card(page, "Entries"), /Projection\[59, .*\[57, /);
    equal(await card(page, "Entries").locator("tbody tr").count(), 3);
    ok(!(await page.textContent("main")).includes("\u202e"));
    equal(await page.locator("main img").count(), 0);
    await fitsPhone(page, "index");
    await isAccessible(page);
  });

  await t.test("sees calls, errors, and hot and slow grains", async () => {
    await insist(page, "hunt", { from: 0, to: 60 });
    await open(page, "Hot and slow");
    await shows(card(page, "Hot grains"), "game.Monster/0");
    await shows(card(page, "Slow grains"), MARKUP);
    await open(page, "Grain types");
    await press(page.locator('a:text-is("game.Monster")'));
    await shows(page.locator("h1"), "game.Monster");
    await until(
      async () => (await page.locator(".chart svg:not([aria-label$=' 0'], [aria-label$=' 0 ms'])").count()) === 3,
    );
    await until(async () => {
      await insist(page, "hunt", { from: 9, to: 10 });
      return card(page, "Methods").locator("tr", { hasText: "hit" }).locator(".badge.bad").count();
    });
    await shows(card(page, "Last errors"), 'hit"missed"game.Monster/9first');
    await isAccessible(page);
    await open(page, "Overview");
    await shows(card(page, "Busiest types"), "game.Monster");
  });

  await t.test("pages and searches grains", async () => {
    await page.keyboard.type("/game.Monster/\n");
    const [grains, names] = [card(page, "Grains"), () => card(page, "Grains").getByRole("link").allTextContents()];
    await shows(grains, "Page 1");
    const firstPage = await names();
    await press(button(grains, "Next"));
    await shows(grains, "Page 2");
    equal(new Set([...firstPage, ...(await names())]).size, 60);
    await page.getByLabel("Key contains").pressSequentially("47\n");
    await until(async () => `${await names()}` === "game.Monster/47");
    ok(await hasFocus(page.getByLabel("Key contains")));
  });

  await t.test("sees players and rooms", async (t) => {
    const client = await connect(first.url, { WebSocket, token: token("<b>ada"), patience: 20_000, timeout: 120_000 });
    t.after(() => client.close());
    await client.grain(Player).join({ room: "<i>hall" });
    await open(page, "Players");
    await shows(card(page, "Connections"), "<b>ada");
    await press(card(page, "Connections").getByRole("link"));
    await shows(card(page, "Rooms"), "<i>hall");
    await open(page, "Rooms");
    await shows(card(page, "Rooms"), "<i>hall");
    await press(card(page, "Rooms").getByText("<i>hall"));
    await shows(card(page, "Room"), "Members1");
  });

  await t.test("sees a node come, and drains another", async () => {
    await open(page, "Events");
    await shows(card(page, "Events"), "front");
    await page.keyboard.type("/half typed");
    const second = await first.startGateway({ ...named("second"), MILLET_NODE_ROLES: "worker" });
    t.after(() => second.stop());
    await shows(card(page, "Events"), /alive.second/);
    equal(await page.inputValue(":focus"), "half typed");
    await isAccessible(page);
    await open(page, "Nodes");
    await shows(card(page, "Members"), "voter");
    await isAccessible(page);
    await press(page.getByRole("button", { name: "Drain first" }));
    await confirm(page, "Drain", "first holds no grain");
    ok(await hasFocus(button(page, "Undrain")));
    await open(page, "Ring");
    await shows(card(page, "Holders"), "second48100 %");
    equal(await page.locator(".ring path").count(), 48);
    await isAccessible(page);
  });

  await t.test("is named in the audit, without users' data", async () => {
    await open(page, "Audit");
    for (const method of ["CallGrain", "RetryMessages", "CancelTask", "DrainNode", "ListRows"]) {
      await shows(page.locator("tbody tr"), new RegExp(`127\\.0\\.0\\.1:\\d+ ann${method}.*ok$`));
    }
    await shows(card(page, "Operations"), 'name: {type: "game.Hero", key: ');
    ok(!(await page.textContent("main")).includes("18446744073709551615"));
  });

  await t.test("changes nothing with a token for viewing", async () => {
    await press(button(page, "Sign out"));
    equal(await page.evaluate("sessionStorage.length + localStorage.length + document.cookie.length"), 0);
    await page.goto(heroAddress);
    await signIn(page, TOKENS.vic);
    await shows(page.locator(".state"), "18446744073709551608");
    await shows(card(page, "Inbox"), "needs the permission operate");
    await shows(card(page, "Last errors"), "payneeds the permission operate");
    equal(await button(page, "Call").count(), 0);
    const writes = ["CallGrain", "DrainNode", "RetryMessages", "RetryTask", "CancelTask"];
    for (const method of [...writes, "ListRows", "ShowInbox", "DiffPast"]) {
      match(await ask(page, method, {}).catch(String), /needs the permission operate/);
    }
  });
  deepEqual(errors, []);
});

test("without tokens, another site neither acts, reads nor frames", async (t) => {
  const node = await startNode({ ...BASICS, MILLET_NODE_API_LISTEN: "127.0.0.1:0" });
  t.after(() => node.stop());
  const [page, address] = [await newPage(t), `http://${node.admin}/console/`];
  const site = createServer((_, response) => response.end(`<!doctype html><iframe src="${address}"></iframe>`));
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close());

  const refusal = page.waitForEvent("console", (line) => line.text().includes("frame-ancestors"));
  await Promise.all([page.goto(`http://127.0.0.1:${site.address().port}`), refusal]);
  const body = JSON.stringify({ name: HERO, method: "earn", argumentsJson: '{"gold": 1}' });
  const post = (mode) =>
    page.evaluate(
      (args) =>
        fetch(...args).then(
          (response) => response.text(),
          () => "",
        ),
      [
        `${address}api/CallGrain`,
        { method: "POST", mode, body, headers: { "content-type": "application/json", "millet-console": "1" } },
      ],
    );
  deepEqual([await post("cors"), await post("no-cors")], ["", ""]);

  await page.goto(address);
  await shows(page.locator(".tiles"), "1 of 1");
  await insist(page, "earn", { gold: 0 });
  equal(await post("cors"), '{"resultJson":"1"}');
  match(await page.evaluate("document.body.innerHTML = '<b>'").catch(String), /TrustedHTML/);
  await t.test("a default node name hides no figure at 1,180 px", async () => {
    await page.setViewportSize({ width: 1180, height: 850 });
    await open(page, "Nodes");
    ok(await isInSight(button(page, "Drain")));
    await insist(page, "hunt", { from: 0, to: 20 });
    await open(page, "Hot and slow");
    for (const title of ["Hot grains", "Slow grains"]) ok(await isInSight(card(page, title).locator("th.number")));
    ok(!(await page.textContent("main")).includes("millet.Reminders"));
  });
  await t.test("shows failing links, nodes set aside and zones, with names as text", async () => {
    // No link of a single node can fail, so its status is changed on the way.
    await page.route("**/api/GetStatus", async (route) => {
      const cluster = await (await route.fetch()).json();
      Object.assign(cluster.nodes[0], { name: "w1", isSetAside: true, labels: { zone: "north" } });
      cluster.failingLinks = [
        { from: "w1", to: "w2" },
        { from: HOSTILE, to: "w1" },
        { from: "w1", to: "database" },
      ];
      await route.fulfill({ json: cluster });
    });
    await open(page, "Nodes");
    await shows(card(page, "Failing links"), "w1 (zone north)database, w2");
    await shows(card(page, "Failing links"), /<img src=x.*\\u\{202e\}.*w1 \(zone north\)/);
    equal(await page.locator("main img").count(), 0);
    await shows(card(page, "Nodes"), "set asideUndrainnorth");
    await shows(card(page, "Members"), "w1north");
    await isAccessible(page);
    await page.unrouteAll({ behavior: "wait" });
    await card(page, "Failing links").waitFor({ state: "detached" });
  });
  await open(page, "Parked messages");
  await shows(page.locator("main .empty"), /^No message is parked\.$/);
  await node.stop();
  await open(page, "Audit");
  await shows(page.getByRole("alert"), "does not answer");
});
