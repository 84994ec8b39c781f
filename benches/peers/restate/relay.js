// The virtual objects of the row `commit-send`, as in benches/src/rows/commit/send.rs.
//
// Usage: node relay.js ADMIN INGRESS KEYS. It prints one line when it is ready, and one for each line of its input:
// `relay TURNS SEED...` runs a chain for each seed, and `counts` prints every object's count.

import { once } from "node:events";
import { createServer } from "node:http2";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

import * as restate from "@restatedev/restate-sdk";

// The SDK needs it, and Node.js 20 lacks it.
Promise.withResolvers ??= () => {
  const parts = {};
  parts.promise = new Promise((resolve, reject) => Object.assign(parts, { resolve, reject }));
  return parts;
};

const [admin, ingress, keys] = process.argv.slice(2);
const START_MS = 120_000;

/** The chains under way, by their first seed, each with the function that reports its end. */
const running = new Map();

const account = restate.object({
  name: "account",
  handlers: {
    async relay(ctx, { chain, seed, turns }) {
      ctx.set("count", ((await ctx.get("count")) ?? 0) + 1);
      if (turns === 1) return running.get(chain)?.();
      const next = (seed * 48_271) % 2_147_483_647;
      ctx.objectSendClient(account, String(next % keys)).relay({ chain, seed: next, turns: turns - 1 });
    },
    count: async (ctx) => (await ctx.get("count")) ?? 0,
  },
});

async function post(address, path, body = {}) {
  const headers = { "content-type": "application/json" };
  const answer = await fetch(`http://${address}/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  return answer.json();
}

/** Repeats a request while the cluster starts. */
async function whenStarted(request) {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (performance.now() > START_MS) throw error;
      await setTimeout(200);
    }
  }
}

async function relay(seed, turns) {
  const ended = new Promise((resolve) => running.set(seed, resolve));
  await post(ingress, `account/${seed % keys}/relay/send`, { chain: seed, seed, turns });
  await ended;
  running.delete(seed);
}

async function counts() {
  const all = Array(Number(keys));
  const left = all.keys();
  const reader = async () => {
    for (const key of left) all[key] = await post(ingress, `account/${key}/count`);
  };
  await Promise.all(Array.from({ length: 64 }, reader));
  return all;
}

const server = createServer(restate.createEndpointHandler({ services: [account] })).listen(0, "127.0.0.1");
await once(server, "listening");
await whenStarted(() => post(admin, "deployments", { uri: `http://127.0.0.1:${server.address().port}` }));
await whenStarted(counts);
console.log("ready");

for await (const line of createInterface(process.stdin)) {
  const [task, turns, ...seeds] = line.split(" ");
  await Promise.all(seeds.map((seed) => relay(Number(seed), Number(turns))));
  console.log(["ready", ...(task === "counts" ? await counts() : [])].join(" "));
}
process.exit();
