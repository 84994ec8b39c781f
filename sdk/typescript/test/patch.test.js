// The reader of snapshots and patches, on the vectors that codec/src/patch has written.

import { deepEqual, equal, ok, throws } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { buildSync } from "esbuild";

const [{ text }] = buildSync({ entryPoints: ["src/patch.ts"], bundle: true, format: "esm", write: false }).outputFiles;
const { applyPatch } = await import(`data:text/javascript,${encodeURIComponent(text)}`);
const hex = (digits) => Buffer.from(digits, "hex");
const vectors = readFileSync("../../codec/tests/patch/vectors.tsv", "utf8")
  .trimEnd()
  .split("\n")
  .map((line) => line.split("\t"))
  .map(([json, snapshot, patch]) => ({ value: JSON.parse(json), snapshot: hex(snapshot), patch: hex(patch) }));
const isFrozen = (value) => Object(value) !== value || (Object.isFrozen(value) && Object.values(value).every(isFrozen));

test("snapshots and patches give what JSON.parse gives, frozen", () => {
  ok(vectors.length > 80);
  let held;
  for (const { value, snapshot, patch } of vectors) {
    deepEqual(applyPatch(undefined, snapshot), value);
    deepEqual(applyPatch(held, snapshot), value);
    held = applyPatch(held, patch);
    deepEqual(held, value);
    ok(isFrozen(held));
    equal(applyPatch(held, snapshot), held, "an equal snapshot makes no new object");
  }
});

test("the manual's example", () => {
  const old = applyPatch(undefined, hex("7c01546e616d6553416461517811"));
  deepEqual([old, applyPatch(old, hex("b281c12c"))], [{ name: "Ada", x: 1 }, { name: "Ada", x: 300 }]);
});

test("bytes that are cut, too deep or do not fit are refused", () => {
  let held;
  for (const { patch } of vectors) {
    for (let end = 0; end < patch.length; end++) throws(() => applyPatch(held, patch.subarray(0, end)), /malformed/);
    held = applyPatch(held, patch);
  }
  const list = applyPatch(undefined, hex("6110"));
  const huge = ["8", "9", "a"].map((step) => `b1${step}fffffffffffff7f`);
  for (const bad of [...huge, "b1b0", "b21010", "0000", "04", "80", "721010", "61c100", "6f".repeat(99_999), `18${"80".repeat(200)}00`]) {
    throws(() => applyPatch(list, hex(bad)), /malformed/, bad.slice(0, 20));
  }
});
