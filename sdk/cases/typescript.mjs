// The TypeScript SDK as a player, built from its sources. sdk/csharp/test/Player.cs does the same in C#.

import { createRequire } from "node:module";
import { join } from "node:path";
import { memory, scratch } from "../typescript/test/rig.js";

const require = createRequire(new URL("../typescript/", import.meta.url));
const contents = ["index", "views", "lz4", "kit"].map((entry) => `export * from "./${entry}.ts";`).join("");
const outfile = join(scratch, "sdk.cjs");
require("esbuild").buildSync({ stdin: { contents, resolveDir: "../typescript/src" }, bundle: true, format: "cjs", outfile });
const { connect, view, lz4, refreshTokens, RetryLater } = require(outfile);

const plain = (body) => (body instanceof Uint8Array ? Buffer.from(body).toString("base64") : body);

/** The `Scalars` of a sample as a program would hold them. */
const native = (it) => ({ ...it, id: BigInt(it.id), change: BigInt(it.change), single: +it.single, double: it.double && +it.double });

function open(tell) {
  const [life, views, seen, removers] = [new AbortController(), {}, new Set(), []];
  let me, storage, hangsAt, release;
  const released = new Promise((resolve) => (release = resolve));
  let tokensAsked = 0;

  async function hear(event, stream, id) {
    const body = event.text ?? plain(event);
    tell("events", { stream, body, id });
    if (body === hangsAt) await released;
    if (body === "close") await me.close();
    if (body === "throw") throw new Error("thrown");
    if (!seen.has(body) && seen.add(body)) await firstTime[body]?.();
  }

  const claim = () => me.request("test.Player.echo", { text: "claimed" });
  const slow = () => me.request("test.Player.write", { text: "", after_ms: 2000 }, { timeout: 0 });
  /** What a handler does when it first hears this text. */
  const firstTime = {
    claim,
    "claim and hide the cause": () => claim().catch(() => Promise.reject(new Error("hidden"))),
    "time out": () => slow().catch((cause) => Promise.reject(new Error("wrapped", { cause }))),
    refuse: () => me.request("test.Player.repeat", { text: "no", times: 1, fails: true }),
    retry: () => Promise.reject(new RetryLater(0)),
    "retry tomorrow": () => Promise.reject(new RetryLater(86_400_000)),
  };

  const orders = {
    /** The token function gives the `tokens` in turn, repeats the last, and fails for null. */
    async connect({ urls, tokens, saved, refresh, compression, hears, ...options }) {
      [storage, hangsAt] = [memory(saved), options.hangsAt];
      if (tokens) options.token = () => tokens[Math.min(tokensAsked++, tokens.length - 1)] ?? Promise.reject("down");
      if (compression) options.lz4 = lz4;
      const setItem = (_, text = null) => tell("stored", (refresh = text));
      const shelf = { getItem: () => refresh, setItem, removeItem: setItem };
      if (refresh !== undefined) options.relogin = refreshTokens({ storage: shelf });
      const onError = (error) => tell("errors", error.error ?? error.message);
      me = await connect(urls, { ...options, WebSocket: require("ws"), storage, signal: life.signal, onError });
      me.on("state", (state, why) => tell("states", state === "offline" ? why.error : state));
      me.on("gap", ({ stream }) => tell("events", { stream, body: "gap" }));
      me.onRooms((rooms) => tell("rooms", rooms));
      for (const event of hears) removers.push(me.on(event, hear));
    },
    request: ({ route, args, ...options }) =>
      me.request(route, typeof args === "string" ? Buffer.from(args, "base64") : args, options).then(plain),
    async mirror(seed) {
      const sample = await me.request("test.Values.sample", { seed });
      await me.request("test.Values.check", { seed, sample });
      return me.request("test.Values.check", { seed, sample: { ...native(sample), plain: native(sample.plain) } });
    },
    status: () => ({ user: me.user ?? null, session: me.session, url: me.url, tokensAsked }),
    listen: ({ event, stream }) => me.room(stream).on(event, hear),
    /** Removes the handlers that `connect` has added. */
    unlisten: () => removers.forEach((remove) => remove()),
    /** The handlers that hang at `hangsAt` go on, and later ones do not hang. */
    release: () => release(),
    watch(name) {
      views[name] = view(me, name).subscribe((state) => tell("views", { ...state, name, error: state.error?.error }));
    },
    unwatch: (name) => views[name](),
    close: () => me.close(),
    /** Ends without a logout, and returns the saved session. */
    quit: () => (life.abort(), storage.getItem()),
  };
  return async (verb, args) => orders[verb](args);
}

export const typescript = { open, stop() {} };
