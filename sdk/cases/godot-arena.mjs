// samples/arena with one person in Godot and one in Chromium. With GODOT_LONG, they play to the end through a kill.

import { equal, match } from "node:assert/strict";
import { start, startChromium, until } from "../typescript/test/rig.js";
import { godot } from "./godot.mjs";

/** A call may fail on a slow machine, and a person tries again. */
const press = (page, button) =>
  until(async () => {
    await page.click(button);
    await page.waitForSelector(`${button}[aria-disabled]`, { state: "detached" });
    return !(await page.textContent("#problem"));
  });

/**
 * Runs from gem to gem until the score is reached, or the match is over. A gem stays the aim until it is gone: the
 * runner follows one tick late, so always pointing at the nearest can hold it between two gems.
 */
async function collect(ada, score) {
  let aim;
  await until(async () => {
    const { scene, seat } = await ada("look");
    if (!scene || scene.round.scores[seat] >= score) return true;
    const own = scene.motion.runners[seat];
    const distance = ({ x, y }) => Math.hypot(x - own.x, y - own.y);
    const gems = scene.round.gems.map(([, at]) => at).sort((a, b) => distance(a) - distance(b));
    aim = gems.find(({ x, y }) => x === aim?.x && y === aim.y) ?? gems[0];
    await ada("point", aim);
  }, 180_000);
}

export async function playArena(t) {
  const browser = await startChromium();
  t.after(() => browser.close());
  const arena = await start("arena", [], { MILLET_CLUSTER_SESSION_TTL_MS: "30000" });
  t.after(() => arena.stop("SIGINT"));
  // The engine counts an await that is open at its exit as a leak.
  const engine = godot(/ at exit/);
  t.after(engine.finish);
  const [address] = arena.line.match(/http:\S+/);
  const [ada, bob] = [engine.open(), await browser.newPage({ reducedMotion: "reduce" })];
  const sees = (holds) => until(async () => holds(await ada("look")));
  bob.setDefaultTimeout(60_000);
  await Promise.all([ada("open_arena", address), bob.goto(address)]);

  await bob.fill("#name", "Bob").then(() => press(bob, "#enter"));
  await ada("type", "Ada");
  await ada("press", "Find");
  await sees(async ({ headline, problem }) => headline === "Waiting for a rival" || void (problem && (await ada("press", "Find"))));
  await press(bob, "#find");
  await bob.waitForSelector("#scores:has-text('Ada'):has-text('Bob')");

  await bob.keyboard.down("ArrowUp");
  await sees(({ scene, seat }) => scene?.motion.runners[1 - seat].y < 270);
  await bob.keyboard.up("ArrowUp");

  await collect(ada, 2);
  await until(async () => (await bob.textContent("#scores p:has-text('Ada') b")) >= 2);
  if (process.env.GODOT_LONG) {
    const { session, url } = await ada("look");
    const gateways = (await bob.getAttribute("body", "data-gateways")).split(" ");
    await bob.locator("#nodes button").nth(gateways.indexOf(new URL(url).host)).click();
    await sees((now) => now.url !== url);
    await collect(ada, 12);
    await bob.getByText("You lose").waitFor();
    await sees(({ headline }) => headline === "You win!");
    const end = await ada("look");
    match(end.scores, /^You 12 : 0 Rival/);
    equal(end.session, session);
  }
  await engine.stop();
}
