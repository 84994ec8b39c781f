// The virtual objects of the rows `commit-send` and `commit-task`, as in benches/src/rows/commit.
//
// Usage: node relay.js ADMIN INGRESS KEYS. It prints one line when it is ready, and one for each line of its input:
// `relay TURNS SEED...` runs a chain for each seed, and `counts` prints every object's count.
// `steps TASKS STEPS` runs a chain of tasks in every object, and then prints the counts.

import { once } from "node:events";
import { createServer } from "node:http2";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

import * as restate from "@restatedev/restate-sdk";

const [admin, ingress, keys] = process.argv.slice(2);
const START_MS = 120_000;

/** The chains under way, by their first seed or their object, each with the function that reports its end. */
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
    async steps(ctx, { tasks, steps }) {
      let sum = 0;
      for (let n = 0; n < steps; n++) sum = await ctx.run(`add/${n}`, () => sum + 1);
      ctx.set("count", ((await ctx.get("count")) ?? 0) + sum);
      if (tasks === 1) return running.get(ctx.key)?.();
      ctx.objectSendClient(account, ctx.key).steps({ tasks: tasks - 1, steps });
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

/** Sends the first call of a chain, and waits for the last. */
async function run(chain, handler, body) {
  const ended = new Promise((resolve) => running.set(chain, resolve));
  await post(ingress, `account/${handler}/send`, body);
  await ended;
  running.delete(chain);
}

async function relay(turns, ...seeds) {
  await Promise.all(seeds.map((seed) => run(seed, `${seed % keys}/relay`, { chain: seed, seed, turns })));
  return [];
}

async function steps(tasks, steps) {
  await Promise.all(Array.from({ length: keys }, (_, key) => run(`${key}`, `${key}/steps`, { tasks, steps })));
  return counts();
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
  const [task, ...numbers] = line.split(" ");
  const answer = await { relay, steps, counts }[task](...numbers.map(Number));
  console.log(["ready", ...answer].join(" "));
}
process.exit();
