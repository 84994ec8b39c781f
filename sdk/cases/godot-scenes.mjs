// A Godot game that changes its scenes. Each case has an engine of its own, since an engine has one current scene.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { numbers, until } from "../typescript/test/rig.js";
import { godot } from "./godot.mjs";
import { Player } from "./player.mjs";

const give = (by, to, texts, event = "gift") => by.call("Till.give", { to, event, texts, seconds: 3600 });
const emptied = (by, user) => until(async () => (await by.call("Till.waiting", { user })) === 0);
const opens = (me, count) => until(() => me.heard("dialogs").length === count);

/** The engine may log only what is `expected`, and that it never frees functions that await each other in vain. */
async function play(node, user, options, expected, run) {
  const engine = godot(new RegExp([" at exit", ...expected].join("|")));
  try {
    const me = new Player(engine);
    await me.connect(user, [node.url], { isGame: true, hears: [], ...options });
    await run(me);
  } finally {
    await engine.stop();
  }
}

export const sceneCases = {
  "scenes: 100 confirmed pushes across 20 changes, with lambdas and open dialogs, are each shown once": ({ node }) =>
    // No handler is ever overdue, so the addon must see by itself that a dialog is gone.
    play(node, "traveller", { handlerTimeout: 3_600_000 }, [], async (me) => {
      const [gifts, news, notes] = [[], [], []];
      await me.do("listen_for_news");
      await me.do("go", []);
      for (let scene = 0; scene < 20; scene++) {
        const isMatch = scene % 2 === 1;
        // The gifts that come in the menu must wait for the next match.
        const texts = [`${scene}a`, `${scene}b`, `${scene}c`, `${scene}d`];
        const [before, after] = isMatch ? [texts, []] : [[], texts];
        news.push(scene % 4 < 2 ? `${scene}` : `${scene} nested`);
        await give(me, "traveller", before);
        await give(me, "traveller", news.slice(-1), "news");
        await opens(me, 2 * scene + 1);
        await me.do("go", isMatch ? numbers(16).map((n) => `test.Till/${scene}-${n}.shared`) : []);
        await give(me, "traveller", after);
        gifts.push(...texts);
        if (isMatch) await me.call("Player.push", { user: "traveller", text: `${notes.push(`${notes.length + 1}`)}` });
        await opens(me, 2 * scene + 2);
        await me.do("confirm");
        if (isMatch) await Promise.all([me.hears(gifts.at(-1)), me.hears(notes.at(-1), "notes")]);
      }
      await emptied(me, "traveller");
      deepEqual([me.heard(), me.heard("news"), me.heard("notes"), gifts.length + news.length], [gifts, news, notes, 100]);
      deepEqual(me.errors.filter((error) => error !== "no_handler"), Array(20).fill("stuck_handler"));
      // Either kind of lambda would have filled the connection's 64 watches.
      await me.do("watch", "test.Till.own");
      await me.sees("test.Till.own", null);
    }),

  "scenes: an overdue push comes again after a change, also where the engine hides what its handler awaits": ({ node }) =>
    play(node, "dawdler", { handlerTimeout: 50 }, [], async (me) => {
      await me.do("listen_for_news");
      await me.do("go", []);
      await give(me, "dawdler", ["late nested"], "news");
      await opens(me, 1);
      await me.do("go", []);
      await opens(me, 2);
      await me.do("confirm");
      await emptied(me, "dawdler");
      deepEqual(me.heard("news"), ["late nested"]);
    }),

  "scenes: a script error loses no confirmed push, and the lambda of a freed twin is removed": ({ node }) =>
    play(node, "debugger", {}, ["'editor_description' .* 'Nil'", "'text' .* 'Nil'", "Lambda capture"], async (me) => {
      const texts = ["at once", "after an await"];
      await me.do("listen_with_a_bug");
      await give(me, "debugger", texts);
      await Promise.all([me.hears(texts[1]), emptied(me, "debugger")]);
      deepEqual([me.heard(), me.errors], [texts, ["bad_handler", "bad_handler"]]);

      await me.do("free_a_twin");
      await give(me, "debugger", texts);
      await until(() => me.heard().length >= 6).then(() => emptied(me, "debugger"));
      // The living twin and the handler above each hear both.
      deepEqual([me.heard().slice(2), me.errors.length], [texts.flatMap((text) => [text, text]), 3]);
    }),

  async "scenes: one can wait for a login by an open method, or hears why none will come"({ join, node }) {
    const [me, quitter] = [await join(undefined, node, { isGame: true }), await join(undefined, node, { isGame: true })];
    const log = me.do("wait_for_login");
    await me.call("Player.sign_in", { user: "early bird", password: "secret" });
    deepEqual([await log, me.stored], [["joined 1"], ["early bird"]]);
    equal((await me.do("wait_for_login")).length, 1);
    await Promise.all([rejects(quitter.do("wait_for_login"), { error: "logged_out" }), quitter.do("close")]);
  },
};
