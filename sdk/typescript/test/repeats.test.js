// Requests with an id, and their repeats, against real nodes. Each method of the till answers with all turns so far.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { connect } from "@millet/client";
import { transformSync } from "esbuild";
import WebSocket from "ws";
import { Player, network, numbers, startNode, token, until } from "./rig.js";

const Till = { name: "test.Till" };
const node = await startNode();

async function client(t, user, urls, options) {
  const me = await connect(urls, { WebSocket, token: token(user), patience: 20_000, timeout: 120_000, ...options });
  t.after(() => me.close());
  return me;
}

/** Breaks the connection in place of the next answer with this text. Requests are masked, so they never match. */
function loseAnswer(net, text, then) {
  net.cutsAt = (bytes) => {
    if (!bytes.includes(text)) return false;
    net.cutsAt = undefined;
    then?.();
    return true;
  };
}

describe("repeats", { concurrency: 6 }, () => {
  after(() => node.stop());

  test("kill -9 of the grain's node, which is the gateway of one player, is a delay and keeps the order", async (t) => {
    const ttl = { MILLET_CLUSTER_SESSION_TTL_MS: "6000" };
    const front = await startNode({ ...ttl, MILLET_NODE_ROLES: "meta,gateway" });
    const startWorker = () => front.startGateway({ ...ttl, MILLET_NODE_ROLES: "worker,gateway" });
    const doomed = await startWorker();
    const players = [await client(t, "near", [doomed.url, front.url]), await client(t, "far", front.url)];
    for (const me of players) await me.grain(Till).buy({ text: "0" });
    const heir = await startWorker();
    t.after(() => Promise.all([front.stop(), heir.stop()]));
    const play = (me) => numbers(20).slice(1).map((text) => me.grain(Till)[text === "19" ? "plain" : "buy"]({ text }));
    const answers = players.map(play);
    await Promise.race(answers.map((all) => all[2]));
    await doomed.stop();
    const wanted = numbers(19).map((n) => numbers(+n + 2).join(" "));
    deepEqual(await Promise.all(answers.map((all) => Promise.all(all))), [wanted, wanted]);
  });

  for (const [method, log] of [["buy", "first"], ["set", "first first"]]) {
    test(`a lost answer of ${method} is repeated before the grain's next request`, async (t) => {
      const net = await network(t, node);
      const me = await client(t, method, net.url);
      loseAnswer(net, "first");
      const answers = [me.grain(Till)[method]({ text: "first" }), me.grain(Till, method).plain({ text: "next" })];
      deepEqual(await Promise.all(answers), [log, `${log} next`]);
      equal(net.dials, 2);
    });
  }

  test("a read is repeated, unless a changing request has followed it", async (t) => {
    const net = await network(t, node);
    // Only contracts have reads, so the network gives `set` that mark.
    const mark = '"idempotent"';
    net.cutsAt = (bytes) => void (bytes.includes(mark) && bytes.write('"read"      ', bytes.indexOf(mark)));
    const till = (await client(t, "reader", net.url)).grain(Till);
    net.silence();
    const calls = [till.set({ text: "a" }), till.plain({ text: "b" }), till.set({ text: "c" })];
    net.cut();
    deepEqual(await Promise.all(calls.map((call) => call.catch((error) => error.ran))), ["unknown", "unknown", "c"]);
  });

  test("an own id gets the first answer, for its user only; &self and repeat: false are not repeated", async (t) => {
    const net = await network(t, node);
    const [ann, bob] = [await client(t, "ann", net.url), await client(t, "bob", node.url)];
    const till = (me, id = "order é") => me.grain(Till, "a.b/c", { id, repeat: false });
    loseAnswer(net, "sword");
    await rejects(till(ann).buy({ text: "sword" }), { error: "disconnected", ran: "unknown" });
    equal(await till(bob).buy({ text: "shield" }), "sword shield");
    equal(await till(ann).buy({ text: "sword" }), "sword");
    await rejects(till(ann).buy({ text: "axe" }), { error: "BadArgument", ran: "no" });
    await rejects(till(ann).plain({ text: "axe" }), { error: "not_repeatable", ran: "no" });
    for (const id of ["", "é".repeat(128), 7]) await rejects(till(ann, id).buy({ text: "" }), { error: "bad_request" });
    loseAnswer(net, "hello");
    await rejects(ann.grain(Player).echo({ text: "hello" }), { error: "disconnected", ran: "unknown" });
  });

  test("a request that may have run stays unknown, at a gateway without repeats and at a logout", async (t) => {
    let isOlder = false;
    // Without the offer, a gateway answers as those of earlier releases do.
    class Older extends WebSocket {
      send(bytes) {
        const packet = Buffer.from(bytes);
        if (isOlder && packet.includes("repeats")) packet.write("ignored", packet.indexOf("repeats"));
        super.send(packet);
      }
    }
    const net = await network(t, node);
    const till = (await client(t, "doubter", net.url, { WebSocket: Older })).grain(Till);
    loseAnswer(net, "sword", () => (isOlder = true));
    await rejects(till.buy({ text: "sword" }), { error: "not_repeatable", ran: "unknown" });
    equal(await till.buy({ text: "axe" }), "sword axe");

    const me = await client(t, "quitter", net.url);
    loseAnswer(net, "sword", net.down);
    const ends = ["sword", "axe"].map((text) => me.grain(Till).buy({ text }).catch((error) => error.ran));
    await until(() => me.state === "resuming");
    await me.close();
    deepEqual(await Promise.all(ends), ["unknown", "no"]);
  });

  test("a spent budget lets only probes out, and only passing failures are repeated", async () => {
    const { code } = transformSync(readFileSync("src/repeats.ts"), { loader: "ts" });
    const { Budget, isPassing } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
    const budget = new Budget();
    const repeats = (now) => numbers(100).filter(() => budget.take(now)).length;
    deepEqual([repeats(0), repeats(999), repeats(1000)], [64, 0, 1]);
    budget.answered(true);
    equal(repeats(1000), 2);
    const errors = ["Unavailable", "Overloaded", "Aborted", "BadKey"];
    const passing = (doubts, ms) => errors.filter((error) => isPassing({ error, ran: "no" }, doubts, ms));
    deepEqual([passing(0, 1), passing(1, 1), passing(1, 5000)], [1, 2, 3].map((count) => errors.slice(0, count)));
    deepEqual([0, 1].map((doubts) => isPassing({ error: "rate_limit", ran: "no" }, doubts, 1)), [false, true]);
  });
});
