// `npm run loss [SECONDS] [ROW...]`: the age of the newest position in Chromium, over WebTransport and WebSocket at
// the same time, on a line that loses packets. benches/README.md has the method.
/* global window, Millet, MilletWebTransport, players -- in the functions that run in the page */

import { deepEqual, ok } from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { cpus, loadavg, networkInterfaces } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "@millet/client";
import WebSocket from "ws";
import { CHROMIUM, Player, numbers, scratch, startChromium, startNode, token } from "../rig.js";

const [GATEWAY, BROWSER, ORIGIN] = ["192.0.2.1", "192.0.2.2", "http://127.0.0.1"];
const DELAY_MS = 40;
const TCP = process.env.TCP ?? "cubic";
/** For congestion control to meet the loss. */
const WARM_UP_MS = 5000;
const TRANSPORTS = numbers(4).flatMap(() => ["webtransport", "websocket"]);
const ROWS = {
  "no-loss": { loss: 0, hertz: 20, entities: 1 },
  "20-hz": { loss: 0.05, hertz: 20, entities: 1 },
  "60-hz": { loss: 0.05, hertz: 60, entities: 1 },
  "10-entities": { loss: 0.05, hertz: 20, entities: 10 },
  "40-entities": { loss: 0.05, hertz: 10, entities: 40 },
  upstream: { loss: 0.05, hertz: 20, entities: 1, isUpstream: true },
};
const [seconds = 60, ...chosen] = process.argv.slice(2);
ok(seconds > 0 && chosen.every((name) => ROWS[name]), `usage: npm run loss [SECONDS] [${Object.keys(ROWS).join("|")}]...`);
deepEqual(networkInterfaces(), {}, "this needs an empty network namespace; start it with npm run loss");

const line = spawn("python3", ["test/loss/line.py", GATEWAY, BROWSER, DELAY_MS, TCP], { stdio: ["pipe", "pipe", "inherit"] });
const answers = createInterface(line.stdout)[Symbol.asyncIterator]();
await setLoss(0);
const launcher = join(scratch, "chromium");
writeFileSync(launcher, `#!/bin/sh\nexec nsenter --target ${line.pid} --net "${CHROMIUM}" "$@"\n`, { mode: 0o700 });
const browser = await startChromium(launcher, GATEWAY);
const node = await startNode({
  MILLET_NODE_CLIENT_LISTEN: `${GATEWAY}:0`,
  MILLET_NODE_CLIENT_WEBTRANSPORT_LISTEN: `${GATEWAY}:0`,
  MILLET_NODE_CLIENT_ORIGINS: ORIGIN,
  MILLET_SECURITY_CLIENT_PLAINTEXT: "true",
});
console.log(`Chromium ${browser.version()}, TCP with ${TCP}, ${cpus().length} x ${cpus()[0].model}, ${seconds} s a row`);
for (const name of chosen.length ? chosen : Object.keys(ROWS)) console.log(name, JSON.stringify(await measure(name, ROWS[name])));
await Promise.all([browser.close(), node.stop(), line.stdin.end()]);

/** Returns the line's counts since the last call. */
async function setLoss(share) {
  line.stdin.write(`${share}\n`);
  const { value } = await answers.next();
  ok(value, "the line has failed; it needs python3, ip and /dev/net/tun");
  return JSON.parse(value);
}

/** A page with one client for each of `TRANSPORTS`. */
async function openPage(room) {
  const page = await browser.newPage();
  await page.route(`${ORIGIN}/`, (route) => route.fulfill({ contentType: "text/html", body: "<!doctype html>" }));
  await page.goto(ORIGIN);
  await page.unrouteAll();
  for (const path of ["dist/millet.js", "dist/millet-webtransport.js"]) await page.addScriptTag({ path });
  for (const [at, transport] of TRANSPORTS.entries()) {
    await page.evaluate(async ([url, token, transport, room]) => {
      const WebSocket = transport === "webtransport" ? MilletWebTransport.webTransport({ wait: 20_000 }) : undefined;
      const [me, heard] = [await Millet.connect(url, { token, WebSocket, storage: null, patience: 20_000 }), []];
      me.on("note", ({ text }) => heard.push(`${text} ${Date.now()}`));
      await me.request("test.Player.join", { room });
      (window.players ??= []).push({ me, heard });
    }, [node.url, token(`${room}-${at}`), transport, room]);
  }
  return page;
}

async function measure(room, { loss, hertz, entities, isUpstream }) {
  const page = await openPage(room);
  // It is on the gateway's side of the line.
  const [local, heardHere] = [await connect(node.url, { WebSocket, token: token(room) }), []];
  local.on("note", ({ text }) => heardHere.push(`${text} ${Date.now()}`));
  await local.grain(Player).join({ room: "up" });
  await setLoss(loss);
  let open = 0;
  const place = async () => {
    ok(++open < 30, "the node does not keep up; measure on an idle machine");
    await local.request(`test.Till/${room}.place`, { keys: numbers(entities), text: `${Date.now()}` });
    open--;
  };
  const timer = isUpstream ? await page.evaluate(sendPositions, hertz) : setInterval(place, 1000 / hertz);
  const from = Date.now() + WARM_UP_MS;
  await pause(WARM_UP_MS + 1000 * seconds);
  clearInterval(timer);
  const [counts, load] = [await setLoss(0), loadavg()[0]];
  deepEqual(await page.evaluate(() => players.map(({ me }) => MilletWebTransport.transportOf(me))), TRANSPORTS);
  const heard = JSON.parse(await page.evaluate(() => JSON.stringify(players.map(({ heard }) => heard))));
  await Promise.all([local.close(), page.close()]);

  const agesAt = (at) => (isUpstream ? ages(heardHere, `${at}`, from) : numbers(entities).flatMap((key) => ages(heard[at], key, from)));
  const [webtransport, websocket] = [["webtransport", "udp"], ["websocket", "tcp"]].map(([transport, protocol]) => {
    const all = Int32Array.from(TRANSPORTS.flatMap((used, at) => (used === transport ? agesAt(at) : []))).sort();
    const [p50, p99] = [0.5, 0.99].map((share) => all[Math.floor(share * all.length)]);
    return { p50, p99, lost: rounded((counts[`${protocol}_lost`] ?? 0) / counts[protocol]) };
  });
  const [ratio, bytes] = [webtransport.p99 / websocket.p99, counts.udp_bytes / counts.tcp_bytes].map(rounded);
  return { webtransport, websocket, ratio, bytes, load };
}

/** Runs in the page. */
function sendPositions(hertz) {
  const send = ({ me }, at) => MilletWebTransport.sendNewest(me, "test.Till/up.place", { keys: [`${at}`], text: `${Date.now()}` });
  setInterval(() => players.forEach(send), 1000 / hertz);
}

/** For each millisecond of the run, how long ago the key's newest known position was made. Notes are `KEY MADE HEARD`. */
function ages(notes, key, from) {
  const own = notes.filter((note) => note.startsWith(`${key} `)).map((note) => note.split(" ").map(Number));
  ok(own[0]?.[2] <= from, "no position has come during the warm-up");
  ok(own.every(([, made], at) => !at || made >= own[at - 1][1]), "an older position has followed a newer one");
  let newest = 0;
  return Array.from({ length: 1000 * seconds }, (_, ms) => {
    while (own[newest + 1]?.[2] <= from + ms) newest++;
    return from + ms - own[newest][1];
  });
}

function rounded(number) {
  return Number(number.toFixed(3));
}
