// Binary bodies, compression and parts of rooms against a real node.

import { deepEqual, equal, ok, rejects, throws } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, describe, test } from "node:test";
import { connect } from "@millet/client";
import { lz4 } from "@millet/client/lz4";
import WebSocket from "ws";
import { Player, network, startNode, token, until } from "./rig.js";

const node = await startNode();
const bytes = (text) => Uint8Array.from(Buffer.from(text, "latin1"));

async function client(t, url, options) {
  const me = await connect(url, { WebSocket, patience: 20_000, timeout: 120_000, ...options });
  t.after(() => me.close());
  return me;
}

describe("traffic", { concurrency: true }, () => {
  after(() => node.stop());

  test("a binary call gets bytes, also one that logs in, and its error is JSON", async (t) => {
    const me = await client(t, node.url);
    const signIn = (password) => me.request("test.Player.sign_in", bytes(`\x82\xa4user\xa3ada\xa8password\xa6${password}`));
    await rejects(signIn("public"), { error: "refused", details: "wrong password" });
    deepEqual(await signIn("secret"), bytes("\xa3ada"));
    const buy = () => me.request("test.Till.buy", bytes("\x81\xa4text\xa3axe"), { id: "once" });
    deepEqual([await buy(), await buy()], [bytes("\xa3axe"), bytes("\xa3axe")]);
  });

  test("a gateway that has not agreed to binary bodies gets none", async (t) => {
    class WithoutOffer extends WebSocket {
      send = (data) => super.send(bytes(Buffer.from(data).toString("latin1").replace('"binary"', '"future"')));
    }
    const me = await client(t, node.url, { WebSocket: WithoutOffer, token: token("older") });
    await rejects(me.request("test.Player.log", bytes("\x80")), { error: "bad_request", ran: "no" });
  });

  test("compressed, binary and skipped events keep the position for a resume", async (t) => {
    const [proxy, heard, sent] = [await network(t, node), [], []];
    let blocks = 0;
    const me = await client(t, proxy.url, { token: token("bob"), lz4: (block) => (blocks++, lz4(block)) });
    const friend = (await client(t, node.url, { token: token("eve") })).grain(Player);
    for (const event of ["note", "voice", "gap"]) me.on(event, (body) => heard.push(body));
    await me.grain(Player).join({ room: "inn" });
    for (const change of [proxy.down, proxy.up]) {
      for (const size of [1, 20, 300, 3000]) {
        const text = randomBytes(size).toString("hex").repeat(5);
        await friend.publish({ room: "inn", text });
        for (const to of ["bob", "eve"]) await friend.whisper({ room: "inn", to, text: to + text });
        sent.push({ text }, bytes(`bob${text}`));
      }
      if (!proxy.isDown) await until(() => heard.length >= sent.length);
      change();
    }
    await until(() => heard.length >= sent.length);
    deepEqual(heard, sent);
    const before = blocks;
    equal(await me.grain(Player).repeat({ text: "米", times: 100_000, fails: false }), "米".repeat(100_000));
    ok(before >= 8 && blocks === before + 1);
  });

  test("a damaged block is an error", () => {
    deepEqual(new Uint8Array(lz4(bytes("\x06\0\0\0\x10a\x01\0\x10b"))), bytes("aaaaab"));
    for (const rest of ["", "\x10a", "\x10a\x02\0\x10b", "\x10a\0\0\x10b", "\x1fa\x01\0\xff", "\x10a\x01\0\x20bc"]) {
      throws(() => lz4(bytes(`\x06\0\0\0${rest}`)), /damaged/);
    }
  });
});
