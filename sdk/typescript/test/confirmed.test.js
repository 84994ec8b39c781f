// Confirmed pushes against a real node.

import { deepEqual, equal } from "node:assert/strict";
import { after, describe, test } from "node:test";
import { connect } from "@millet/client";
import WebSocket from "ws";
import { memory, network, numbers, startNode, token, until } from "./rig.js";

const node = await startNode({ CONFIRMED_PUSHES: "true" });
const options = (user) => ({ WebSocket, token: token(user), patience: 20_000, timeout: 120_000 });
const sender = await connect(node.url, options("sender"));
const push = (to, texts, event = "gift", seconds = 3600) => sender.request("test.Till.give", { to, event, texts, seconds });
const waiting = (user) => sender.request("test.Till.waiting", { user });
const emptied = (user) => until(async () => (await waiting(user)) === 0);

async function client(t, user, more, url = node.url) {
  const me = await connect(url, { ...options(user), ...more });
  t.after(() => me.close());
  return me;
}

describe("confirmed pushes", { concurrency: 6 }, () => {
  after(() => sender.close().then(() => node.stop()));

  test("come once and in order, although an answer and an acknowledgement are lost", async (t) => {
    const [net, shown] = [await network(t, node), []];
    await push("ada", numbers(200));
    net.cutsAt = (bytes) => bytes.includes("gift") && !(net.cutsAt = undefined);
    const me = await client(t, "ada", {}, net.url);
    me.on("gift", (text) => shown.push(text) === 100 && net.cut());
    await until(() => shown.length >= 200);
    await emptied("ada");
    await push("ada", ["200"]);
    await until(() => shown.includes("200"));
    deepEqual([shown, net.dials], [numbers(201), 3]);
  });

  test("after a reload only the push whose handler had not ended comes again, with its id", async (t) => {
    const [storage, page, before, again] = [memory(), new AbortController(), [], []];
    await push("bob", numbers(3));
    await until(async () => (await waiting("bob")) === 3);
    const first = await client(t, "bob", { storage, signal: page.signal });
    first.on("gift", (text, _, id) => before.push([text, id]) === 2 && new Promise(() => {}));
    await until(() => before.length === 2);
    equal(await waiting("bob"), 3);
    page.abort();
    (await client(t, "bob", { storage })).on("gift", (text, _, id) => again.push([text, id]));
    await emptied("bob");
    deepEqual([again.map(([text]) => text), again[0]], [["1", "2"], before[1]]);
  });

  test("one without a handler waits and holds up no other; a throw and an expiry are reported", async (t) => {
    const [errors, shown] = [[], []];
    await push("cy", ["old"], "gift", 0);
    await push("cy", numbers(130), "news");
    await push("cy", ["thrown"]);
    const me = await client(t, "cy", { onError: (error) => errors.push(error.error ?? error) });
    me.on("gift", (text) => Promise.reject(text));
    await until(async () => errors.length >= 3 && (await waiting("cy")) === 130);
    me.room("").on("news", (text) => shown.push(text));
    await emptied("cy");
    deepEqual([errors, shown], [["missed", "no_handler", "thrown"], numbers(130)]);
  });

  test("one whose handler logs out does not come again", async (t) => {
    await push("ed", ["bye", "later"]);
    const me = await client(t, "ed");
    await new Promise((resolve) => me.on("gift", () => resolve(me.close())));
    const next = await client(t, "ed");
    equal(await new Promise((resolve) => next.on("gift", resolve)), "later");
  });

  test("a client that has not asked gets no hint, and can fetch by itself", async (t) => {
    let heard = "";
    class Older extends WebSocket {
      constructor(url) {
        super(url);
        this.on("message", (bytes) => (heard += Buffer.from(bytes)));
      }
      send(bytes) {
        super.send(Buffer.from(Buffer.from(bytes).toString("latin1").replace("confirmed", "something"), "latin1"));
      }
    }
    const me = await client(t, "di", { WebSocket: Older });
    await push("di", ["kept"]);
    await until(async () => (await waiting("di")) === 1);
    const [{ id, json }] = await me.request("millet.Outbox.fetch", { handled: [], skip: [] });
    deepEqual([json, /millet\.outbox|confirmed/.test(heard)], ['"kept"', false]);
    deepEqual(await me.request("millet.Outbox.fetch", { handled: [id], skip: [] }), []);
  });
});
