// What only the C# SDK has: polls, and decoders of its own. Its player checks in every case where callbacks run.

import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { numbers, token, until } from "../typescript/test/rig.js";
import { BUILT } from "./csharp.mjs";

const bytes = (hex) => Buffer.from(hex, "hex").toString("base64");
const give = (by, to, texts, event = "gift") => by.call("Till.give", { to, event, texts, seconds: 3600 });
const OWN = "test.Till.own";
const show = (by, key, value) => by.call(`Till/${key}.show`, { json: JSON.stringify(value) });

export const csharpCases = {
  async "polls: events and a lost connection wait for the next one"({ join, proxy }) {
    const net = await proxy();
    const [me, friend] = [await join("loader", net), await join("loader's friend")];
    let hasPassed = false;
    net.cutsAt = (passing) => void (hasPassed ||= passing.includes("early"));
    await me.do("pause", true);
    await friend.call("Player.push", { user: "loader", text: "early" });
    await until(() => hasPassed).then(net.cut);
    await friend.call("Player.push", { user: "loader", text: "late" });
    deepEqual([me.events, me.states], [[], ["online"]]);
    await me.do("pause", false);
    await me.hears("late");
    deepEqual(me.heard(), ["early", "late"]);
  },

  async "polls: one shows a view once, and values that were shown never change"({ join, proxy }) {
    const net = await proxy();
    const [me, friend] = [await join("sleeper", net), await join("sleeper's friend")];
    const value = (n) => ({ fixed: "x".repeat(99), units: [{ at: `step ${n};`, name: "a long name" }, ...numbers(n >> 2)] });
    let passed = "";
    net.cutsAt = (passing) => void (passed += passing);
    await show(friend, "sleeper", value(0));
    for (const verb of ["keep", "watch"]) await me.do(verb, OWN);
    await me.sees(OWN, value(0));
    await me.do("pause", true);
    for (let n = 1; n <= 10; n++) await show(friend, "sleeper", value(n)).then(() => until(() => passed.includes(`step ${n};`)));
    await me.do("pause", false);
    await me.sees(OWN, value(10));
    await me.sees(OWN, await show(friend, "sleeper", value(11)));
    equal(new Set(me.views.map(({ frame }) => frame)).size, me.views.length);
    deepEqual(await me.do("kept"), me.views.map((view) => view.value));
  },

  async "types: a view's values share the parts that have not changed"({ join }) {
    const me = await join("sharer");
    const sample = await me.call("Values.sample", { seed: 0 });
    const change = (id, items) =>
      show(me, "sharer", { ...sample, id, orders: items.map((item) => ({ type: "Give", item, to: "somebody" })) });
    await change(1, [1, 2]);
    await me.do("share", OWN);
    await until(() => me.views.length === 1).then(() => change(1, [1, 3]));
    await until(() => me.views.length === 2).then(() => change(2, [1, 3]));
    await until(() => me.views.length === 3);
    deepEqual(me.views.slice(1), [[true, false, true, false], [true, true, true, true]]);
  },

  async "polls: Dispose ends open requests without one"({ join }) {
    const me = await join("disposer");
    await me.do("pause", true);
    const ends = ["sent", "waits"].map((text) => me.call("Till.buy", { text }).catch((error) => error.ran));
    await me.do("quit");
    deepEqual([await Promise.all(ends), me.states], [["unknown", "no"], ["online", "aborted"]]);
    await rejects(me.call("Player.log"), /ObjectDisposedException/);
  },

  async "threads: others use the client while it polls, also while a callback waits for them"({ join, node }) {
    const me = await join(undefined, node, { tokens: [token("weaver")], waitsForThreads: true });
    await me.do("watch", "test.Till.own");
    const events = [give(me, "weaver", ["throw"]), me.call("Player.push", { user: "weaver", text: "plain" })];
    const [answers] = await Promise.all([me.do("crowd"), ...events]);
    await Promise.all([me.hears("plain"), me.sees("test.Till.own", null), until(() => me.errors.length)]);
    await me.do("quit");
    deepEqual([answers, me.errors, me.states], [Array(4).fill(numbers(10)), ["thrown"], ["online", "aborted"]]);
  },

  async "threads: a token needs no thread pool"({ sdk }) {
    for (let n = 0; n < 10; n++) equal(await sdk.do("token"), true);
  },

  async "handlers: a confirmed push whose handler Dispose has cut short comes again"({ join, node }) {
    const first = await join("claimer", node, { asksAt: "prize" });
    await give(first, "claimer", ["prize", "later"]);
    await first.hears("prize");
    const second = await join("claimer", node, { saved: await first.do("quit") });
    await second.hears("later");
    deepEqual(second.heard(), ["prize", "later"]);
  },

  async "handlers: one that is canceled is reported"({ join }) {
    const me = await join("canceler");
    await give(me, "canceler", ["cancel", "throw"]);
    await until(() => me.errors.includes("thrown"));
    deepEqual(me.errors, ["canceled", "thrown"]);
  },

  async "handlers: an event whose JSON is beyond the decoder fails alone"({ join, proxy }) {
    const [net, friend] = [await proxy(), await join("choker's friend")];
    net.cutsAt = (passing) => {
      for (const text of ['\\"huge\\"', '"huge"']) {
        if (passing.includes(text)) passing.write("1e999".padEnd(text.length), passing.indexOf(text));
      }
    };
    const me = await join("choker", net);
    for (const text of ["huge", "plain"]) await friend.call("Player.push", { user: "choker", text });
    await until(() => me.heard().length || net.dials > 1);
    await give(friend, "choker", ["huge"]);
    await give(friend, "choker", ["confirmed"], "note");
    await until(() => (me.heard().length > 1 && me.errors.length > 2) || net.dials > 1);
    deepEqual([me.heard(), me.errors], [["plain", "confirmed"], ["bad_event", "bad_event", "no_handler"]]);
  },

  async "types: generated routes, events and views work"({ join }) {
    deepEqual(await (await join("typist")).do("play"), [true, "typist", "abab", "shown"]);
  },

  async "types: generated classes read and write what a gateway sends"({ sdk }) {
    const lines = readFileSync("../../stub-gen/tests/golden/clients.values.ts", "utf8").split("\n");
    const sent = (type) => JSON.parse(lines.find((line) => line.endsWith(` satisfies ${type};`)).match(/^\((.*)\) /)[1]);
    const convert = (type, json) => sdk.do("convert", [type, json]);
    const [moves, dealt] = [sent("Moves"), sent('Events["clients.Dealt"]')];
    deepEqual(await convert("Moves", moves), moves);
    deepEqual(await convert("Variants", moves.items), ["MoveGoAFK", "MoveUnrecognized", "MoveWait", "MoveSay", "MoveRest"]);
    const numeric = { ...dealt, potSize: 5, limit: 9, next: { ...dealt.next, potSize: 0 } };
    deepEqual(await convert("Dealt", { ...dealt, newer: 1 }), numeric);
    deepEqual([await convert("Suit", "SPADES"), await convert("Suit", "CLUBS")], ["Spades", "Unrecognized"]);
    await rejects(convert("Dealt", {}), /the member potSize is missing/);
    const awkward = {
      task: [255, -128, 65_535, -32_768, 2 ** 32 - 1, -(2 ** 31), "18446744073709551615", "-9223372036854775808", "-Infinity", 0.1],
      to_string: [{ json_value: "" }, "Unrecognized"],
      codecs: [[null, { Ok: 1 }, { Err: "no" }]],
      "1st": [[[]]],
      growing: { next: { next: null } },
      json_value: "AP8=",
    };
    deepEqual(await convert("Task", awkward), awkward);
    await rejects(convert("Task", { ...awkward, task: [256] }), /OverflowException/);
  },

  async "types: names keep letters beyond ASCII, and the released names stay"({ sdk }) {
    const at = { x: 1, y: 2, z: 3 };
    const read = await sdk.do("convert", ["Loot", { 品质: "稀有", größe: 3, at, effect: { 攻击: { 伤害: 7 } } }]);
    deepEqual(read, { unicode: true, released: true, z: 3, written: { 品质: "5星", größe: 0, at, effect: { 治疗: 1 } } });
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

  async "decoders: JSON, snapshots and patches give what JSON.parse gives"({ sdk }) {
    let before = "00";
    for (const line of readFileSync("../../codec/tests/patch/vectors.tsv", "utf8").trimEnd().split("\n")) {
      const [json, snapshot, patch] = line.split("\t");
      const changes = [snapshot, patch].map((change) => sdk.do("patch", [before, change].map(bytes)));
      deepEqual(await Promise.all([sdk.do("parse", json), ...changes]), Array(3).fill(JSON.parse(json)));
      await rejects(sdk.do("patch", [before, patch.slice(0, -2)].map(bytes)), /malformed/);
      before = snapshot;
    }
    deepEqual(await sdk.do("parse", ' [ "\\ud83d\\ude00\\/\\t" , { } ]\n'), ["😀/\t", {}]);
  },

  async "decoders: integers of 64 bits are not rounded"({ sdk }) {
    for (const pair of [["-9007199254740993", "76561198000000001"], ["9223372036854775807", "18446744073709551615"]]) {
      deepEqual(await sdk.do("integers", `[${pair}]`), [...pair, `[${pair}]`]);
    }
    await rejects(sdk.do("integers", "[-9223372036854775809,0]"), /OverflowException/);
  },

  async "decoders: damaged input is refused"({ sdk }) {
    for (const bad of ["", "-", "+1", "1e999", "1 2", "[1,]", "[,1]", '{"a"}', '"a', '"\\u12"', '"\\x"', "nul", "[".repeat(99_999)]) {
      await rejects(sdk.do("parse", bad), /FormatException/, bad.slice(0, 20));
    }
    const huge = ["8", "9", "a"].map((step) => `b1${step}fffffffffffff7f`);
    for (const bad of [...huge, "b1b0", "b21010", "0000", "04", "80", "721010", "61c100", "6f".repeat(99_999), `18${"80".repeat(200)}00`]) {
      await rejects(sdk.do("patch", ["6110", bad].map(bytes)), /malformed/, bad.slice(0, 20));
    }
    equal(atob(await sdk.do("lz4", bytes("06000000106101001062"))), "aaaaab");
    for (const bad of ["", "1061", "106102001062", "106100001062", "1f610100ff", "10610100206263"]) {
      await rejects(sdk.do("lz4", bytes(`06000000${bad}`)), /damaged/, bad);
    }
  },

  async "a game that copies the sources imports no internal name, such as Session"({ sdk }) {
    deepEqual((await sdk.do("internals")).filter((name) => /^Millet\.\w+$/.test(name)), []);
  },

  "the library names no API that makes code or looks up members at run time"() {
    const library = readFileSync(`${BUILT}/Millet.Client.dll`, "latin1");
    match(library, /System\.Net\.WebSockets/);
    doesNotMatch(library, /Reflection\.Emit|Expressions|Microsoft\.CSharp|Activator|DynamicInvoke|(Method|Field|Property)Info/);
  },
};
