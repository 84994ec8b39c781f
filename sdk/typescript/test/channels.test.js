// Several users on one connection, and several devices of one user, against real nodes.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { after, describe, test } from "node:test";
import { connect } from "@millet/client";
import { channels } from "@millet/client/channels";
import WebSocket from "ws";
import { Player, network, numbers, startNode, token, until } from "./rig.js";

const node = await startNode({ CONFIRMED_PUSHES: "true" });
const server = (count, seconds) => token("server", seconds, { millet_channels: count });
const shared = (count) => channels({ WebSocket, token: server(count), patience: 20_000 });

async function client(t, urls, user, more) {
  const me = await connect(urls, { WebSocket, token: token(user), patience: 20_000, timeout: 120_000, ...more });
  t.after(() => me.close());
  const heard = [];
  me.on("note", ({ text }) => heard.push(text));
  me.on("gap", () => heard.push("GAP"));
  return { me, heard, player: me.grain(Player) };
}

describe("channels", { concurrency: 5 }, () => {
  after(() => node.stop());

  test("carry twenty users on one connection, and lose nothing when it breaks", async (t) => {
    const [net, WebSocket, text] = [await network(t, node), shared(20), "x".repeat(60_000)];
    const users = await Promise.all(numbers(20).map((n) => client(t, net.url, n, { WebSocket })));
    const echoes = await Promise.all(users.map(({ player }) => player.echo({ text })));
    deepEqual(echoes, numbers(20).map((user) => ({ text, key: user, user })));
    await Promise.all(users.map(({ player }) => player.join({ room: "arena" })));
    equal(net.dials, 1);
    const host = await client(t, node.url, "host");
    for (const text of numbers(10)) {
      if (text === "5") net.cut();
      await host.player.publish({ room: "arena", text });
    }
    await until(() => users.every(({ heard }) => heard.includes("9")));
    for (const { heard, me } of users) deepEqual([heard, me.session], [numbers(10), 1]);
    await client(t, node.url, "0");
    await until(() => users[0].me.state === "offline");
    equal((await users[1].player.echo({ text: "" })).user, "1");
    equal(net.dials, 2);
  });

  test("are refused without the claim", async (t) => {
    await rejects(client(t, node.url, "eve", { WebSocket: shared(undefined) }), { error: "no_channels" });
  });

  test("renew their token", async (t) => {
    let asked = 0;
    const net = await network(t, node);
    const renewing = channels({ WebSocket, token: () => server(++asked, asked === 1 ? 0 : 3600) });
    await client(t, net.url, "first", { WebSocket: renewing });
    await until(() => asked > 1);
    // Only the second token allows two.
    await client(t, net.url, "second", { WebSocket: renewing });
  });

  test("move when their gateway leaves", async (t) => {
    const [gateway, WebSocket, states] = [await node.startGateway({ MILLET_NODE_CLIENT_MOVE_MS: "8000" }), shared(3), []];
    const users = await Promise.all(["a", "b", "c"].map((user) => client(t, [gateway.url, node.url], user, { WebSocket })));
    users.forEach(({ me }) => me.on("state", (state) => state === "online" || states.push(state)));
    await gateway.stop("SIGTERM");
    await until(() => users.every(({ me }) => me.url === node.url));
    deepEqual([states, users.map(({ me }) => me.session)], [[], [1, 1, 1]]);
  });

  test("two devices are shown a confirmed push, and the first acknowledgement removes it", async (t) => {
    const [gateway, acknowledge] = [await node.startGateway({ CONFIRMED_PUSHES: "true" }), []];
    const on = (url, device) => client(t, url, "ada", { token: token("ada", 3600, { millet_device: device }) });
    const [{ me: pc }, { me: phone }] = [await on(node.url, "pc"), await on(gateway.url, "phone")];
    t.after(() => gateway.stop());
    for (const me of [pc, phone]) me.on("gift", () => new Promise((resolve) => acknowledge.push(resolve)));
    // Behind the fetch that follows a login, so that only a hint brings the push.
    for (const me of [pc, phone]) await me.request("millet.Outbox.fetch", { handled: [], skip: [] });
    await pc.request("test.Till.give", { to: "ada", event: "gift", texts: ["sword"], seconds: 3600 });
    await until(() => acknowledge.length === 2);
    acknowledge[0]();
    await until(async () => (await pc.request("test.Till.waiting", { user: "ada" })) === 0);
  });
});
