// One player's session: its client, the events that it hears, and the views that it watches. Nothing here draws.

import { overhearing } from "./names.js";

/** Further names of events are reported, and get no handler. */
const MOST_NAMES = 1000;
/** `connect` ends with one of these if no node has been ready for 30 s, as during a first build. */
const NOT_READY = ["disconnected", "deadline", "busy", "crowded", "full"];

/** @typedef {{kind: "answer" | "event" | "error", title: string, value?: unknown}} Entry */
/** @typedef {{state: import("@millet/client").ViewState<unknown>, stop?: () => void}} Watch */

export class Player {
  /** Undefined without a connection. @type {Client | undefined} */
  me;
  /** By the view's name. They stay through a logout. @type {Map<string, Watch>} */
  watches = new Map();
  /** @type {Set<string>} */
  #names = new Set();
  #attempt = new AbortController();

  /** @param {string} gateway @param {(entry: Entry) => void} log @param {() => void} onChange */
  constructor(gateway, log, onChange) {
    this.gateway = gateway;
    this.log = log;
    this.onChange = onChange;
  }

  /** Resumes this tab's session, or begins one. @param {string} [token] */
  async connect(token) {
    this.#attempt.abort();
    const { signal } = (this.#attempt = new AbortController());
    const fail = (/** @type {unknown} */ value) => signal.aborted || this.log({ kind: "error", title: "connection", value });
    this.me = undefined;
    this.onChange();
    const options = { token, signal, onError: fail, WebSocket: overhearing((name) => this.hear(name)) };
    /** @type {Client} */
    let me;
    try {
      me = await Millet.connect(this.gateway, options);
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof Millet.MilletError && NOT_READY.includes(error.error)) return void this.connect(token);
      fail(error);
      // After a refused token, the player can still log in by a method.
      if (token) this.connect();
      return;
    }
    this.me = me;
    this.#names.forEach((name) => this.#handle(me, name));
    this.watches.forEach((watch, name) => this.#subscribe(me, name, watch));
    me.on("gap", ({ stream }) => this.log({ kind: "error", title: "gap", value: `Events are missing in "${stream}".` }));
    me.onRooms(this.onChange);
    me.on("state", (state, why) => {
      if (signal.aborted || this.me !== me) return;
      if (state !== "offline") return this.onChange();
      fail(why);
      this.connect();
    });
    this.onChange();
  }

  /** Logs out, and connects anew. @param {string} [token] */
  async restart(token) {
    const { me } = this;
    this.me = undefined;
    await me?.close();
    await this.connect(token);
  }

  /** Logs the answer or the error, and returns that entry. @param {string} route @param {object} args */
  async call(route, args) {
    /** @type {Entry} */
    let entry;
    try {
      if (!this.me) throw new Error("There is no connection. Wait until milletctl dev is ready.");
      entry = { kind: "answer", title: route, value: await this.me.request(route, args) };
    } catch (value) {
      entry = { kind: "error", title: route, value };
    }
    this.log(entry);
    this.onChange();
    return entry;
  }

  /** Logs the events of this name. A confirmed push is then acknowledged. @param {string} name */
  hear(name) {
    if (this.#names.has(name) || name === "gap") return;
    if (this.#names.size >= MOST_NAMES) {
      return this.log({ kind: "error", title: name, value: `Over ${MOST_NAMES} names of events. Reload the page.` });
    }
    this.#names.add(name);
    if (this.me) this.#handle(this.me, name);
  }

  /** @param {string} name */
  watch(name) {
    if (this.watches.has(name)) return;
    const watch = { state: { isCurrent: false } };
    this.watches.set(name, watch);
    if (this.me) this.#subscribe(this.me, name, watch);
    this.onChange();
  }

  /** @param {string} name */
  unwatch(name) {
    this.watches.get(name)?.stop?.();
    this.watches.delete(name);
    this.onChange();
  }

  /** @param {Client} me @param {string} name */
  #handle(me, name) {
    const log = (/** @type {unknown} */ value, stream = "") =>
      this.log({ kind: "event", title: stream ? `${name} in ${stream}` : name, value });
    // `me.on("state")` is the SDK's own, so a game's event of that name is heard by stream.
    if (name !== "state") return void me.on(name, log);
    /** @type {(() => void)[]} */
    let stops = [];
    const follow = () => {
      stops.forEach((stop) => stop());
      stops = ["", ...me.rooms].map((stream) => me.room(stream).on(name, (value) => log(value, stream)));
    };
    me.onRooms(follow);
    follow();
  }

  /** @param {Client} me @param {string} name @param {Watch} watch */
  #subscribe(me, name, watch) {
    watch.stop?.();
    watch.stop = MilletViews.view(me, name).subscribe((state) => {
      watch.state = state;
      this.onChange();
    });
  }
}
