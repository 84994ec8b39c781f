// Follows docs/tutorial.md with cargo and Chromium, in a project from `milletctl new game`.
// It edits the project's src/grains.rs, and restores it. Times are printed, never asserted.

import { deepEqual, equal, notEqual, ok, throws } from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import net from "node:net";
import { join, resolve } from "node:path";
import { startChromium, until } from "./rig.js";

/** A rebuild that takes longer hangs. */
const BUILD_MS = 600_000;

ok(process.argv.length >= 4, "usage: [CARGO_TARGET_DIR=DIR] node tutorial.js MILLETCTL PROJECT [NODES]...");
const [milletctl, project] = process.argv.slice(2, 4).map((path) => resolve(path));
const nodeCounts = process.argv.length > 4 ? process.argv.slice(4) : ["1", "3"];
process.env.CARGO_TARGET_DIR = resolve(process.env.CARGO_TARGET_DIR ?? join(project, "target"));

const source = join(project, "src/grains.rs");
const original = readFileSync(source, "utf8");
const withGoal = (goal) => original.replace("GOAL: u32 = 10;", `GOAL: u32 = ${goal};`);
notEqual(withGoal(5), original, `GOAL is not 10 in ${source}`);
process.on("exit", () => writeFileSync(source, original));

const browser = await startChromium();
try {
  for (const nodes of nodeCounts) {
    build(10);
    const answered = await play(nodes);
    build(10);
    const built = build(5);
    const [all, cargo, rest] = [answered, built, answered - built].map((ms) => `${(ms / 1000).toFixed(2)} s`);
    console.log(`tutorial: --nodes ${nodes}: save to new answer ${all}; cargo build ${cargo}; difference ${rest}`);
  }
} finally {
  await browser.close();
}

/** Returns the milliseconds from the save to the new goal in both tabs. */
async function play(nodes) {
  const dev = startDev(nodes, await freeBase());
  const context = await browser.newContext();
  context.setDefaultTimeout(60_000);
  const errors = [];
  context.on("weberror", (event) => errors.push(event.error()));
  try {
    await dev.logs("| ready:");
    // The project may have state from earlier runs.
    const run = Date.now();
    const address = `${dev.log.match(/\| page +(\S+)/)[1]}/?race=${run}`;
    const ada = await logIn(context, address, `ada-${run}`);
    const bob = await logIn(context, address, `bob-${run}`);
    const bothSee = (selector, text) => Promise.all([ada, bob].map((page) => sees(page, selector, text)));
    const tap = (score) => ada.click("#tap").then(() => bothSee("#board", `ada-${run}: ${score}`));
    const sessions = () => Promise.all([ada, bob].map(session));
    await tap(1);
    await tap(2);
    const before = await sessions();

    const saved = save(5);
    await dev.logs("| ready:");
    await bothSee("#goal", "5");
    const answered = performance.now() - saved;
    await bothSee("#board", `ada-${run}: 2`);
    await tap(3);

    save('"five"');
    await dev.logs("mismatched types");
    await dev.logs("the previous build runs");
    await tap(4);
    await ada.click("#tap");
    await bothSee("#winner", `ada-${run}`);
    await sees(ada, "#wins", "1");
    deepEqual(await sessions(), before);
    deepEqual(errors, []);

    await dev.interrupt();
    return answered;
  } catch (error) {
    console.error(dev.log, errors);
    for (const page of context.pages()) console.error(await page.innerText("body").catch(String));
    throw error;
  } finally {
    dev.kill();
    await context.close();
  }
}

async function logIn(context, address, name) {
  const page = await context.newPage();
  await page.goto(address);
  await page.fill("#name", name);
  await page.press("#name", "Enter");
  await sees(page, "#goal", "10");
  return page;
}

async function sees(page, selector, text) {
  await until(async () => (await page.textContent(selector)) === text).catch((cause) => {
    throw new Error(`${selector} does not show ${text}`, { cause });
  });
}

/** As the SDK has stored it for this tab. */
async function session(page) {
  const { user, number } = JSON.parse(await page.evaluate("sessionStorage.getItem(sessionStorage.key(0))"));
  notEqual(number, undefined);
  return { user, number };
}

/** Runs `milletctl dev` in a process group of its own, as a shell does. */
function startDev(nodes, base) {
  const args = ["dev", "--nodes", nodes, "--listen", `127.0.0.1:${base}`];
  const child = spawn(milletctl, args, { cwd: project, detached: true, stdio: ["ignore", "inherit", "pipe"] });
  const hasEnded = () => child.exitCode !== null || child.signalCode !== null;
  let seen = 0;
  const dev = {
    log: "",
    /** Waits for a text behind the one that was last awaited. */
    async logs(text) {
      const has = (part) => dev.log.includes(part, seen);
      await until(() => has(text) || has("waiting for a save") || hasEnded(), BUILD_MS);
      ok(has(text), `milletctl dev has not logged "${text}"`);
      seen = dev.log.indexOf(text, seen) + text.length;
    },
    /** Ctrl-C signals the whole group. */
    async interrupt() {
      process.kill(-child.pid, "SIGINT");
      await until(hasEnded);
      equal(child.exitCode, 0);
      const pids = [...dev.log.matchAll(/ is process (\d+)/g)].map(([, pid]) => Number(pid));
      equal(pids.length, 2 * Number(nodes), "each node starts once for each good build");
      for (const pid of [-child.pid, ...pids]) throws(() => process.kill(pid, 0), { code: "ESRCH" }, `${pid} is left`);
    },
    kill() {
      process.off("exit", dev.kill);
      if (child.pid && !hasEnded()) process.kill(-child.pid, "SIGKILL");
    },
  };
  process.on("exit", dev.kill);
  child.stderr.setEncoding("utf8").on("data", (text) => (dev.log += text));
  return dev;
}

/** Returns the time of the save. */
function save(goal) {
  writeFileSync(source, withGoal(goal));
  return performance.now();
}

/** Saves, and returns the milliseconds of a plain build. */
function build(goal) {
  const saved = save(goal);
  execFileSync(process.env.CARGO ?? "cargo", ["build", "--quiet"], { cwd: project, stdio: "inherit" });
  return performance.now() - saved;
}

/** The first of 100 free ports, below those that the system hands out. */
async function freeBase() {
  let base;
  await until(async () => {
    base = 100 * randomInt(150, 200);
    const servers = Array.from({ length: 100 }, (_, n) => net.createServer().listen(base + n, "127.0.0.1"));
    const bound = await Promise.allSettled(servers.map((server) => once(server, "listening")));
    await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
    return bound.every(({ status }) => status === "fulfilled");
  });
  return base;
}
