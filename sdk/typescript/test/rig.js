// What the tests stand on: real node processes, tokens, a network that can fail, and Chromium.

import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

const SECRET = "a secret of the tests, 32 bytes or more";
export const CHROMIUM = process.env.CHROMIUM ?? "/usr/bin/chromium";
export const Player = { name: "test.Player" };
export const scratch = mkdtempSync(join(tmpdir(), "millet-sdk-"));
const children = [];
process.on("SIGTERM", () => process.exit(1));
process.on("exit", () => {
  children.forEach((child) => child.kill("SIGKILL"));
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

export async function until(holds, limitMs = 60_000) {
  for (const end = Date.now() + limitMs; !(await holds()); await pause(10)) {
    if (Date.now() > end) throw new Error(`still not true: ${holds}`);
  }
}

export const numbers = (count) => Array.from({ length: count }, (_, n) => `${n}`);

/** A storage with room for one session. */
export function memory(text) {
  return { getItem: () => text, setItem: (_, value) => (text = value), removeItem: () => (text = null) };
}

export function token(user, seconds = 3600, claims = {}) {
  const iat = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "HS256" }, { sub: user, aud: "players", iat, exp: iat + seconds, ...claims }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", SECRET).update(signed).digest("base64url")}`;
}

export function program(name) {
  const path = resolve("../..", process.env.CARGO_TARGET_DIR ?? "target", "debug", name);
  if (!existsSync(path)) throw new Error(`${path} is missing; run cargo test --workspace --no-run`);
  return path;
}

/** Starts a program and waits for its first line. */
export async function start(name, args, env, input = "ignore") {
  const child = spawn(program(name), args, { env: { TMPDIR: scratch, ...env }, stdio: [input, "pipe", "inherit"] });
  children.push(child);
  const exit = once(child, "exit");
  const [line] = await Promise.race([once(createInterface(child.stdout), "line"), exit]);
  if (typeof line !== "string") throw new Error(`${name} has ended with ${line}`);
  return { line, stop: (signal = "SIGKILL") => (child.kill(signal), exit) };
}

function alone(dir) {
  return {
    MILLET_CLUSTER_SESSION_TTL_MS: "30000",
    MILLET_NODE_ROLES: "meta,worker,gateway",
    MILLET_NODE_DATA_DIR: join(dir, "data"),
    MILLET_NODE_PEER_LISTEN: "127.0.0.1:0",
    MILLET_NODE_CLIENT_LISTEN: "127.0.0.1:0",
    MILLET_NODE_API_LISTEN: "",
    MILLET_NODE_ADMIN_LISTEN: "",
    MILLET_NODE_CLIENT_PACKETS_PER_SECOND: "100000",
  };
}

/** A cluster of one node, unless the settings say otherwise. */
export async function startNode(settings) {
  const dir = mkdtempSync(join(scratch, "node-"));
  writeFileSync(join(dir, "key"), `hs256:${SECRET}`, { mode: 0o600 });
  const { line, stop } = await start("examples/edge-node", [], {
    ...alone(dir),
    MILLET_SECURITY_CLIENT_JWT_KEY_FILE: join(dir, "key"),
    MILLET_SECURITY_CLIENT_JWT_AUDIENCE: "players",
    ...settings,
  });
  const { client, peer, admin } = JSON.parse(line);
  const startGateway = (more) => startNode({ MILLET_NODE_ROLES: "gateway", MILLET_NODE_MEMBERS: peer, ...more });
  return { url: `ws://${client}`, admin, stop, startGateway };
}

/** One node of samples/arena, which has the kit. It does not tell its port, and ends when its input does. */
export async function startArena() {
  // No other test takes ports of this address.
  const probe = net.createServer();
  await once(probe.listen(0, "127.0.0.63"), "listening");
  const client = `127.0.0.63:${probe.address().port}`;
  await once(probe.close(), "close");
  const settings = { ...alone(mkdtempSync(join(scratch, "arena-"))), MILLET_NODE_CLIENT_LISTEN: client };
  return { url: `ws://${client}`, ...(await start("arena", ["node", "0"], settings, "pipe")) };
}

/** A proxy in front of a node, for the length of test `t`. */
export async function network(t, node) {
  const pairs = [];
  const server = net.createServer({ noDelay: true }, (near) => {
    proxy.dials++;
    if (proxy.isDown) return near.destroy();
    const far = net.connect({ port: new URL(node.url).port, host: new URL(node.url).hostname, noDelay: true });
    const pair = { near, far, isSilent: false };
    pairs.push(pair);
    far.on("close", () => proxy.ends++);
    for (const [from, to] of [[near, far], [far, near]]) {
      from.on("data", (bytes) => pair.isSilent || (proxy.cutsAt?.(bytes) ? proxy.cut() : to.write(bytes)));
      from.on("close", () => pair.isSilent || to.end()).on("error", () => {});
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  const proxy = {
    url: `ws://127.0.0.1:${port}`,
    dials: 0,
    /** How many connections to the node have ended, also silent ones. */
    ends: 0,
    /** Breaks the present connections. */
    cut: () => pairs.splice(0).forEach(({ near, far }) => (near.destroy(), far.destroy())),
    /** The present connections carry nothing any more, and neither end is told. */
    silence: () => pairs.forEach((pair) => (pair.isSilent = true)),
    down: () => ((proxy.isDown = true), proxy.cut()),
    up: () => (proxy.isDown = false),
    /** Closes the port, as while a proxy restarts, until `accept`. */
    refuse: () => (server.close(), proxy.cut()),
    accept: () => once(server.listen(port, "127.0.0.1"), "listening"),
  };
  t.after(() => (server.close(), proxy.cut()));
  return proxy;
}

/** It resolves no names, so it reaches nothing but the tests' own servers. */
export async function startChromium(executablePath = CHROMIUM, host = "127.0.0.1") {
  const { chromium } = await import("playwright-core");
  return chromium.launch({
    executablePath,
    args: ["--disable-gpu", "--no-proxy-server", `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${host}`],
  });
}
