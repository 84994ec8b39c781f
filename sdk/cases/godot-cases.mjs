// What only the Godot addon has: the engine's frames and objects, its own WebSocket and decoders, and generated GDScript.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { numbers, scratch, until } from "../typescript/test/rig.js";
import { godot } from "./godot.mjs";
import { Player } from "./player.mjs";

/** What the cases make the engine log. It never frees the callers of a handler that never returns. */
export const EXPECTED = /TLS handshake error|expected 0 argument| at exit/;

const OWN = "test.Till.own";
const give = (by, to, texts, event = "gift") => by.call("Till.give", { to, event, texts, seconds: 3600 });
const show = (by, key, value) => by.call(`Till/${key}.show`, { json: JSON.stringify(value) });

export const godotCases = {
  async "frames: events and a farewell that come with the close in one frame are heard"({ join, proxy }) {
    const net = await proxy();
    const [me, friend] = [await join("loader", net), await join("loader's friend")];
    let passed = "";
    net.cutsAt = (bytes) => void (passed += bytes);
    await me.do("pause", true);
    await friend.call("Player.push", { user: "loader", text: "early" });
    await until(() => passed.includes("early"));
    await friend.call("Player.kick", { user: "loader", reason: "cheating" });
    await until(() => passed.includes("cheating"));
    deepEqual(me.events, []);
    await me.do("pause", false);
    await me.becomes("kicked");
    deepEqual([me.heard(), me.states, net.dials], [["early"], ["online", "kicked"], 1]);
  },

  async "objects: a freed scene ends its watches, and its unfinished push comes again"({ join, node }) {
    const me = await join("changer", node, { hears: [] });
    await me.do("open_scene", numbers(64).map((n) => `test.Till/${n}.shared`));
    await give(me, "changer", ["prize"]);
    await me.hears("scene");
    await me.do("watch", OWN);
    await me.misses(OWN, "BadArgument");
    await me.do("free_scene");
    await me.do("listen", { event: "gift", stream: "" });
    await Promise.all([me.sees(OWN, null), me.hears("prize")]);
  },

  async "objects: abort fails open requests, and a freed client closes its connection"({ join, hasty }) {
    const me = await join("aborter");
    await me.do("pause", true);
    const ends = ["sent", "waits"].map((text) => me.call("Till.buy", { text }).catch((error) => error.ran));
    await me.do("quit");
    deepEqual([await Promise.all(ends), me.states], [["unknown", "no"], ["online", "aborted"]]);
    const [freed, friend] = [await join("freed", hasty), await join("freed's friend", hasty)];
    await freed.do("pause", true);
    freed.call("Player.log").catch(() => {});
    await freed.do("free");
    await until(async () => (await friend.call("Player/freed.log")).includes("left 1"));
  },

  async "objects: a client leaks none, whether it has logged out or the game just ends"({ proxy }) {
    const [engine, net] = [godot(), await proxy()];
    try {
      for (const end of ["close", "status"]) {
        const [me, user] = [new Player(engine), `tidy ${end}`];
        await me.connect(user, [net.url]);
        net.cut();
        await until(() => me.states.length === 3);
        await Promise.all([me.do("watch", OWN), me.do("mirror", 1), give(me, user, ["prize"])]);
        await Promise.all([me.sees(OWN, null), me.hears("prize")]);
        await me.do(end);
      }
    } finally {
      await engine.stop();
    }
  },

  async "handlers: one with other parameters does not lose a confirmed push"({ join, node }) {
    const me = await join("sloppy", node, { hears: [] });
    await me.do("listen_wrongly");
    await give(me, "sloppy", ["prize"]);
    await until(() => me.errors.includes("bad_handler"));
    await me.do("close");
    await (await join("sloppy")).hears("prize");
  },

  async "sockets: wss works by a name, with a trusted certificate for that name"({ join, gateway }) {
    const [authority, key] = [`${scratch}/godot.pem`, `${scratch}/godot.key`];
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost";
    execFileSync("openssl", [...request.split(" "), "-out", authority, "-keyout", key], { stdio: "pipe" });
    const { port } = new URL((await gateway({ MILLET_SECURITY_CLIENT_CERT_FILE: authority, MILLET_SECURITY_CLIENT_KEY_FILE: key })).url);
    const url = `wss://localhost:${port}/play`;
    const me = await join("secret", { url }, { authority });
    const text = "0123456789".repeat(6000);
    equal(await me.call("Player.repeat", { text, times: 10, fails: false }), text.repeat(10));
    await join("secret");
    await me.becomes("replaced");
    deepEqual(me.states, ["online", "replaced"]);
    // On a busy machine, the timeout may come before the handshake's end.
    const isRefused = (at, options) =>
      until(() => join("spy", { url: at }, { timeout: 1000, ...options }).then(() => false, ({ message }) => message.includes("TLS")));
    await Promise.all([isRefused(url), isRefused(`wss://127.0.0.1:${port}`, { authority })]);
  },

  async "sockets: the transport of web exports carries a session through a cut"({ join, proxy }) {
    const net = await proxy();
    const me = await join("surfer", net, { engineSocket: true });
    net.cut();
    await until(() => me.states.length === 3);
    equal((await me.call("Player.repeat", { text: "x".repeat(60_000), times: 10, fails: false })).length, 600_000);
    equal((await me.do("status")).session, 1);
  },

  async "sockets: in Firefox a try within the delay of a failed address has a path of its own"({ sdk }) {
    const [before, during, after] = await sdk.do("dial_in_firefox", "wss://play.example/eu/?a=/b");
    deepEqual([before, during.replace(/\d+/, "N"), after], ["wss://play.example/eu/?a=/b", "wss://play.example/eu/retry-N?a=/b", before]);
  },

  async "types: generated routes, events and views work, and wrong arguments are refused"({ join }) {
    deepEqual(await (await join("typist")).do("play"), [
      true,
      "abab",
      "shown",
      "bad_request: the arguments of test.Player.repeat cannot be sent: times: expected u32, found 4294967296",
      "bad_request: the arguments of test.Player.echo cannot be sent: Vector2 is not a type of JSON",
    ]);
  },

  async "types: a view's values share the parts that have not changed"({ join }) {
    const me = await join("sharer");
    const sample = await me.call("Values.sample", { seed: 0 });
    const change = (id, items) => show(me, "sharer", { ...sample, id, orders: items.map((item) => ({ type: "Give", item, to: "somebody" })) });
    await change(1, [1, 2]);
    me.do("share", OWN).catch(() => {});
    await until(() => me.views.length === 1).then(() => change(1, [1, 3]));
    await until(() => me.views.length === 2).then(() => change(2, [1, 3]));
    await until(() => me.views.length === 3);
    deepEqual(me.views.slice(1), [[true, false, true, false], [true, true, true, true]]);
  },

  async "types: a value that does not fit fails alone, and its confirmed push waits"({ join }) {
    const me = await join("outdated");
    await rejects(me.do("misread"), { error: "bad_answer", ran: "yes" });
    await give(me, "outdated", ["kept"], "news");
    await until(() => ["bad_view", "bad_event", "no_handler"].every((error) => me.errors.includes(error)));
    await me.do("listen", { event: "news", stream: "" });
    await me.hears("kept");
    deepEqual(me.states, ["online"]);
  },

  async "types: generated classes read and write what a gateway sends"({ sdk }) {
    const lines = readFileSync("../../stub-gen/tests/golden/clients.values.ts", "utf8").split("\n");
    const sent = (type) => JSON.parse(lines.find((line) => line.endsWith(` satisfies ${type};`)).match(/^\((.*)\) /)[1]);
    const convert = (type, json) => sdk.do("convert", [`${type}Msg`, json]);
    const [moves, dealt] = [sent("Moves"), sent('Events["clients.Dealt"]')];
    const task = [255, -128, 65_535, -32_768, 2 ** 32 - 1, -(2 ** 31), "18446744073709551615", "-9223372036854775808", "-Infinity", 0.1];
    const leaf = { script: 1, signal: "Json", range: ["Ok", "Pi"], get: { a: [1] }, _schema: null, '%s\n\u200f"': true };
    const values = {
      PageOfMove: moves,
      Task: { task, to_string: [{ json_value: "" }, "Unrecognized"], codecs: [[null, { Ok: 1 }]], "1st": [[]], growing: { next: null }, json_value: "AP8=" },
      Node: { ...leaf, _schema: [leaf] },
      Loot: { 品质: "稀有", größe: 3, at: { x: 1, y: 2.5, z: 3 }, effect: { 攻击: { 伤害: 7 } } },
    };
    for (const [type, json] of Object.entries(values)) deepEqual(await convert(type, json), json);
    deepEqual(await sdk.do("variants", moves), [true, true, 7]);
    deepEqual(await convert("Dealt", { ...dealt, newer: 1 }), { ...dealt, potSize: 5, limit: 9, next: { ...dealt.next, potSize: 0 } });
    await rejects(convert("Dealt", {}), /potSize: expected/);
    await rejects(convert("Node", { ...leaf, signal: "Newer" }), /expected a value of the enum, found -1/);
    for (const [at, beyond] of [[0, 256], [0, 1.5], [1, "18446744073709551615"], [6, -1], [6, "18446744073709551616"], [7, "9223372036854775808"]]) {
      await rejects(convert("Task", { ...values.Task, task: task.with(at, beyond) }), new RegExp(`task: ${at}: expected`));
    }
  },

  async "decoders: JSON, snapshots and patches give what JSON.parse gives, but for U+0000"({ sdk }) {
    let before = "00";
    for (const line of readFileSync("../../codec/tests/patch/vectors.tsv", "utf8").trimEnd().split("\n")) {
      const [json, snapshot, patch] = line.split("\t");
      const [parsed, ...changed] = await Promise.all([sdk.do("parse", json), ...[snapshot, patch].map((hex) => sdk.do("patch", [before, hex]))]);
      deepEqual([parsed, ...changed], Array(3).fill(JSON.parse(json.replaceAll("\\u0000", "\\ufffd"))));
      await rejects(sdk.do("patch", [before, patch.slice(0, -2)]), /malformed/);
      before = snapshot;
    }
    const odd = String.raw` [ "\ud83d\ude00\/\t\u000b\u0001\\u0000\\" , { } ] `;
    deepEqual(await sdk.do("parse", odd), JSON.parse(odd));
    // The keys U+0000 and U+FFFD, and a change of the second.
    deepEqual(await sdk.do("patch", ["780151001153efbfbd12", "b28113"]), { "\ufffd": 1, "\ufffd\ufffd": 3 });
  },

  async "decoders: no integer of 64 bits and no double is rounded"({ sdk }) {
    const integers = "[9007199254740993,9223372036854775807,-9223372036854775808]";
    equal(await sdk.do("rewrite", integers), integers);
    equal(await sdk.do("parse", "18446744073709551615"), "18446744073709551615");
    const edges = `[9007199254740993.0,9007199254740995.0,9007199254740993.${"0".repeat(900)}1,2.4703282292062327e-324,
      2.4703282292062328e-324,2.2250738585072011e-308,1.7976931348623158e308,1e23,1e-400,0e999,-0]`;
    deepEqual(await sdk.do("parse", edges), JSON.parse(edges));
    for (const seed of numbers(process.env.SEEDS ?? 10)) {
      const bits = numbers(50).map((n) => createHash("sha256").update(`${seed} ${n}`).digest());
      const doubles = bits.flatMap((it) => [it.readDoubleLE(), it.readFloatLE(), it.readInt32LE() / 1000]).filter(Number.isFinite);
      deepEqual(await sdk.do("parse", `[${doubles.map((it) => it.toExponential())}]`), doubles);
    }
  },

  async "decoders: damaged input is refused"({ sdk }) {
    for (const bad of ["", "-", "+1", "01", "1e999", "1.8e308", "1 2", "1!", "[1,]", "[,1]", '{"a"}', "{", '"a', '"\\u12"', '"\\x"', "nul", "[".repeat(99_999)]) {
      await rejects(sdk.do("parse", bad), /damaged/, bad.slice(0, 20));
    }
    const huge = ["8", "9", "a"].map((step) => `b1${step}fffffffffffff7f`);
    for (const bad of [...huge, "b1b0", "b21010", "0000", "04", "80", "721010", "61c100", "6f".repeat(99_999), `18${"80".repeat(200)}00`]) {
      await rejects(sdk.do("patch", ["6110", bad]), /malformed/, bad.slice(0, 20));
    }
    equal(await sdk.do("lz4", "06000000106101001062"), "aaaaab");
    for (const bad of ["", "1061", "106102001062", "106100001062", "1f610100ff", "10610100206263"]) equal(await sdk.do("lz4", `06000000${bad}`), "");
  },
};
