// samples/arena in Chromium, as two people would play it. SCREENSHOTS names a folder for pictures.

import { deepEqual, equal, ok } from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { start, startChromium, until } from "./rig.js";

const KINDS = ["ruby", "jade", "topaz"];
const numbersIn = async (page, selector) => (await page.locator(selector).allTextContents()).map(Number);
const wallet = (page) => numbersIn(page, "#wallet b");
const sum = (amounts) => amounts.reduce((a, b) => a + b);
const score = async (page, name) => (await numbersIn(page, `#scores p:has-text("${name}") b`))[0];
const holds = (page, amounts) => until(async () => `${await wallet(page)}` === `${amounts}`);
const shoot = (page, name) =>
  process.env.SCREENSHOTS && page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true });

function centers(page, selector) {
  return page.$$eval(selector, (all) =>
    all.map((one) => one.getBoundingClientRect()).map((box) => [box.x + box.width / 2, box.y + box.height / 2]),
  );
}

/** Points at the nearest such gem until the player has scored, or the match is over. */
async function collect(page, name, gems = ".drop") {
  const before = await score(page, name);
  await until(async () => {
    const [[ownX, ownY]] = await centers(page, ".runner.own");
    const distance = ([x, y]) => Math.hypot(x - ownX, y - ownY);
    const [nearest] = (await centers(page, gems)).sort((a, b) => distance(a) - distance(b));
    if ((await score(page, name)) > before || (await page.isVisible("#lobby"))) return true;
    await page.mouse.move(...nearest);
  });
}

async function collectKind(page, name, kind, amount = 1) {
  while ((await wallet(page))[KINDS.indexOf(kind)] < amount) {
    ok(await page.isHidden("#lobby"), `the match is over, and ${name} lacks ${kind}`);
    await collect(page, name, `.drop.${kind}`);
    await until(async () => sum(await wallet(page)) === (await score(page, name)));
  }
}

/** A call may fail on a slow machine. The page says so, and a person tries again. */
async function press(page, button, expected = /^$/) {
  await until(async () => {
    await page.click(button);
    await page.waitForSelector(`${button}[aria-disabled]`, { state: "detached" });
    const problem = await page.textContent("#problem");
    return expected.test(problem) || console.warn(`${button}: ${problem}`);
  });
}

const enter = (page, name, expected) => page.fill("#name", name).then(() => press(page, "#enter", expected));

/** Presses the button of the node with this badge, and waits until its process is gone. */
async function kill(page, badge) {
  await page.waitForSelector("#nodes button:enabled");
  const name = await page.textContent(`#nodes .has-${badge} b`);
  const card = page.locator("#nodes li", { hasText: name });
  const process = `/proc/${(await card.locator("small").textContent()).match(/\d+/)}`;
  ok(existsSync(process));
  await card.getByRole("button").click();
  await until(() => !existsSync(process));
}

async function offer(page, give, want) {
  await page.selectOption("#give", give);
  await page.selectOption("#want", want);
  await press(page, "#offer");
}

test("two people race, trade and climb the board while nodes are killed", async (t) => {
  const browser = await startChromium();
  t.after(() => browser.close());
  const arena = await start("arena", [], { MILLET_CLUSTER_SESSION_TTL_MS: "30000" });
  t.after(() => arena.stop("SIGINT"));
  const context = await browser.newContext({ viewport: { width: 1180, height: 712 }, reducedMotion: "reduce" });
  context.setDefaultTimeout(60_000);
  const errors = [];
  context.on("weberror", (event) => errors.push(event.error()));
  const [ada, bob] = [await context.newPage(), await context.newPage()];
  for (const page of [ada, bob]) await page.goto(arena.line.match(/http:\S+/)[0]);

  await enter(ada, "<i>Ada</i>", /a name has letters/);
  await shoot(ada, "door");
  await Promise.all([enter(ada, "Ada"), enter(bob, "Bob")]);
  await press(ada, "#find");
  await ada.waitForSelector("#waiting");
  await press(bob, "#find");
  for (const page of [ada, bob]) await page.waitForSelector("#scores:has-text('Ada'):has-text('Bob')");

  // Ada sees Bob run by the keys.
  const rivalY = async () => (await centers(ada, ".runner:not(.own)"))[0][1];
  const startY = await rivalY();
  await bob.keyboard.down("ArrowUp");
  await until(async () => (await rivalY()) < startY - 30);
  await bob.keyboard.up("ArrowUp");

  // The match outlives its node and a reload, and each gem is paid once.
  await Promise.all([collectKind(ada, "Ada", "topaz"), collectKind(bob, "Bob", "jade")]);
  await kill(ada, "match");
  await collectKind(ada, "Ada", "ruby", 2);
  await shoot(ada, "match");
  await bob.reload();
  while (await ada.isHidden("#lobby")) await collect(ada, "Ada");
  equal(await ada.textContent("#headline"), "You win!");
  await bob.getByText("You lose").waitFor();
  const bobScore = await score(ada, "Bob");
  await until(async () => sum(await wallet(ada)) === 12 && sum(await wallet(bob)) === bobScore);
  const board = async () => `${await ada.locator("#board li > *").allTextContents()}`;
  await until(async () => (await board()) === `1,Ada,22,2,Bob,${bobScore}`);
  await shoot(ada, "won");

  // A trade outlives the buyer's gateway. This second kill needs the first node back.
  const [adas, bobs] = [await wallet(ada), await wallet(bob)];
  const traded = ([ruby, jade, topaz], sign) => [ruby - sign, jade + sign, topaz];
  await offer(ada, "ruby", "jade");
  await bob.waitForSelector("#offers li");
  await kill(bob, "you");
  await press(bob, "#offers button");
  await holds(ada, traded(adas, 1));
  await holds(bob, traded(bobs, -1));
  await ada.waitForSelector("#offers:empty");
  await press(ada, "#sell");
  await holds(ada, traded(adas, 1).map((n) => n - 1));
  await until(async () => (await board()).startsWith("1,Ada,27,"));
  deepEqual(errors, []);
});
