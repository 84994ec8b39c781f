// Runs the cases for the Godot addon. `sdk/godot/check` makes the project and starts this.

import { test } from "node:test";
import { playArena } from "./godot-arena.mjs";
import { EXPECTED, godotCases } from "./godot-cases.mjs";
import { sceneCases } from "./godot-scenes.mjs";
import { godot } from "./godot.mjs";
import { runCases } from "./stage.mjs";

const sdk = godot(EXPECTED);
// A game's pause menu must not stop the client, so every case runs in one.
await sdk.do("pause_tree", true);
await runCases([["Godot", { ...sdk, stop: sdk.finish }, { ...sceneCases, ...godotCases }]]);
test("the engine has logged no error", sdk.stop);
test("arena: Godot plays against a browser", { timeout: 400_000 }, playArena);
