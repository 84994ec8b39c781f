// The SDK in Firefox, which delays a WebSocket whose address has failed. It takes a minute, so only `long` runs it.
/* global window, Millet, MilletWebTransport, milletSockets -- in the functions that run in the page */

import { deepEqual, equal, ok } from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocketServer } from "ws";
import { link } from "../../csharp/test/unity~/browser.mjs";
import { network, numbers, scratch, startNode, token, until } from "./rig.js";

/** The grace period is the default, 30 s. */
const OUTAGE_MS = 25_000;
/** It resolves no names, so it reaches nothing but the tests' own servers. */
const PREFERENCES = { "network.dns.disabled": true, "network.trr.mode": 5, "network.proxy.type": 0 };

/** Runs in the page. Playwright cannot drive Debian's Firefox, so the page takes its orders over a WebSocket. */
function obey() {
  const orders = new WebSocket(`ws://${window.location.host}`);
  orders.onmessage = async ({ data }) => orders.send(JSON.stringify(await eval(data).then((value) => ({ value }), (error) => ({ error: `${error}` }))));
}

const scripts = [...["millet", "millet-webtransport"].map((name) => readFileSync(`dist/${name}.js`, "utf8")), link(), `(${obey})()`];
const web = createServer((_, response) => {
  response.setHeader("content-type", "text/html; charset=utf-8");
  response.end(`<!doctype html>${scripts.map((script) => `<script>${script}</script>`).join("")}`);
});
await once(web.listen(0, "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${web.address().port}`;
const node = await startNode({ MILLET_NODE_CLIENT_ORIGINS: origin });

const profile = mkdtempSync(join(scratch, "firefox-"));
writeFileSync(join(profile, "user.js"), Object.entries(PREFERENCES).map(([name, value]) => `user_pref("${name}", ${value});\n`).join(""));
const args = ["--headless", "--no-remote", "--profile", profile, origin];
const firefox = spawn(process.env.FIREFOX ?? "firefox-esr", args, { env: { PATH: process.env.PATH, HOME: profile }, stdio: "ignore" });
process.prependListener("exit", () => firefox.kill("SIGKILL"));
firefox.on("error", (cause) => {
  throw new Error("Firefox cannot be started; run .ci/install long, or name it in FIREFOX", { cause });
});
const [page] = await once(new WebSocketServer({ server: web }), "connection", { signal: AbortSignal.timeout(300_000) });
after(() => Promise.all([node.stop(), once(firefox, "exit"), firefox.kill(), page.terminate(), web.close()]));

async function evaluate(run, ...values) {
  page.send(`(async () => (${run})(...${JSON.stringify(values)}))()`);
  const { value, error } = JSON.parse((await once(page, "message"))[0]);
  if (error) throw new Error(error);
  return value;
}

/** Starts a client for each address, and does not wait for them. */
const start = (urls, usesFallback = false) =>
  evaluate(
    (urls, tokens, usesFallback) => {
      window.clients = urls.map((url, n) => {
        const options = { token: tokens[n], storage: null, timeout: 120_000 };
        return Millet.connect(url, usesFallback ? { ...options, WebSocket: MilletWebTransport.webTransport() } : options);
      });
    },
    urls,
    urls.map((url) => token(url)),
    usesFallback,
  );

/** A session that has ended would be followed by one with the number 2. */
const sessions = () =>
  evaluate(() => Promise.all(window.clients.map(async (client) => (await (await client).request("test.Player.log"), (await client).session))));
const close = () => evaluate(() => Promise.all(window.clients.map(async (client) => (await client).close())));

async function refuseFor(ms, nets) {
  nets.forEach((net) => net.refuse());
  // The pause is the fault.
  await pause(ms);
  await Promise.all(nets.map((net) => net.accept()));
}

for (const [transport, usesFallback] of [["WebSocket", false], ["WebTransport's fallback", true]]) {
  test(`10 of 10 sessions outlast an outage of 25 s, over ${transport}`, { timeout: 300_000 }, async (t) => {
    const nets = await Promise.all(numbers(10).map(() => network(t, node)));
    await start(nets.map(({ url }) => `${url}/play?transport=${+usesFallback}`), usesFallback);
    deepEqual(await sessions(), Array(10).fill(1));
    await refuseFor(OUTAGE_MS, nets);
    const back = Date.now();
    const kept = await sessions();
    t.diagnostic(`sessions ${kept}; the last had its answer ${Date.now() - back} ms after the outage`);
    deepEqual(kept, Array(10).fill(1));
    await close();
  });
}

test("a proxy that passes only the given path lets the client in, and back in", { timeout: 300_000 }, async (t) => {
  const net = await network(t, node);
  net.cutsAt = (bytes) => bytes.includes("GET /") && !bytes.includes("GET /play?region=eu ");
  const outage = refuseFor(3000, [net]);
  await start([`${net.url}/play?region=eu`]);
  await outage;
  deepEqual(await sessions(), [1]);
  await refuseFor(3000, [net]);
  deepEqual(await sessions(), [1]);
  await close();
});

test("Unity's script dials another path during the delay, and the address again after it", { timeout: 300_000 }, async (t) => {
  const net = await network(t, node);
  const url = `${net.url}/play?region=eu`;
  const dial = (count) =>
    evaluate(async (url, count) => {
      for (let socket; ; ) {
        socket = milletSockets.open(url);
        await new Promise((resolve) => (socket.onopen = socket.onclose = resolve));
        if (--count === 0) return [socket.url, socket.readyState === WebSocket.OPEN, socket.close()];
      }
    }, url, count);
  net.refuse();
  await until(async () => /\/play\/retry-\d+\?region=eu$/.test((await dial(2))[0]));
  await net.accept();
  ok((await dial(1))[1]);
  await until(async () => (await dial(1))[0] === url);
  equal((await dial(2))[0], url);
});
