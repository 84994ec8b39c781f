// What only the C# SDK has: polls, and decoders of its own. Its player checks in every case where callbacks run.

import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { until } from "../typescript/test/rig.js";
import { BUILT } from "./csharp.mjs";

const bytes = (hex) => Buffer.from(hex, "hex").toString("base64");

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

  async "polls: Dispose ends open requests without one"({ join }) {
    const me = await join("disposer");
    await me.do("pause", true);
    const ends = ["sent", "waits"].map((text) => me.call("Till.buy", { text }).catch((error) => error.ran));
    await me.do("quit");
    deepEqual([await Promise.all(ends), me.states], [["unknown", "no"], ["online", "aborted"]]);
    await rejects(me.call("Player.log"), /ObjectDisposedException/);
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

  async "types: a value that does not fit fails alone, and its confirmed push waits"({ join }) {
    const me = await join("outdated");
    await rejects(me.do("misread"), { error: "bad_answer", ran: "yes" });
    await me.call("Till.give", { to: "outdated", event: "news", texts: ["kept"], seconds: 3600 });
    await until(() => ["bad_view", "bad_event", "no_handler"].every((error) => me.errors.includes(error)));
    await me.do("listen", { event: "news", stream: "" });
    await me.hears("kept");
    deepEqual(me.states, ["online"]);
  },

  async "decoders: JSON, snapshots and patches give what JSON.parse gives"({ sdk }) {
    let before = "00";
    for (const line of readFileSync("../../core/patch/tests/vectors.tsv", "utf8").trimEnd().split("\n")) {
      const [json, snapshot, patch] = line.split("\t");
      const changes = [snapshot, patch].map((change) => sdk.do("patch", [before, change].map(bytes)));
      deepEqual(await Promise.all([sdk.do("parse", json), ...changes]), Array(3).fill(JSON.parse(json)));
      await rejects(sdk.do("patch", [before, patch.slice(0, -2)].map(bytes)), /malformed/);
      before = snapshot;
    }
    deepEqual(await sdk.do("parse", ' [ "\\ud83d\\ude00\\/\\t" , { } ]\n'), ["😀/\t", {}]);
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

  "the library names no API that makes code or looks up members at run time"() {
    const library = readFileSync(`${BUILT}/Millet.Client.dll`, "latin1");
    match(library, /System\.Net\.WebSockets/);
    doesNotMatch(library, /Reflection\.Emit|Expressions|Microsoft\.CSharp|Activator|DynamicInvoke|(Method|Field|Property)Info/);
  },
};
