// The views that have subscribers. A watch belongs to a connection, so each new one is asked for all of them again.

import type { Client, View, ViewState } from "./api.js";
import type { Failure, MilletError } from "./error.js";
import type { Link } from "./link.js";
import { applyPatch } from "./patch.js";
import { json } from "./wire.js";

const enum Update {
  Snapshot,
  Patch,
  NoValue,
}

/** A watch's id has two bytes. */
const IDS = 1 << 16;

type State = ViewState<unknown>;

interface Watch {
  id: number;
  name: string;
  /** A patch fits only while it `isCurrent`. */
  state: State;
  subscribers: Set<() => void>;
}

export class Watches {
  private readonly byName = new Map<string, Watch>();
  private readonly byId = new Map<number, Watch>();
  private lastId = 0;
  /** The state of a view without a watch. */
  private blank: State = Object.freeze({ isCurrent: false });

  constructor(
    private readonly report: (error: unknown) => void,
    /** The client's own class. A copy in this bundle would fail `instanceof`. */
    private readonly errorType: typeof MilletError,
    /** The active connection, if it has a login. */
    private link?: Link,
    end?: Failure,
  ) {
    if (end) this.close(end);
  }

  /** Has no effect until somebody subscribes, so React may call it in every render. */
  view(client: Client<unknown>, name: string): View<unknown> {
    return {
      client,
      name,
      read: () => this.byName.get(name)?.state ?? this.blank,
      subscribe: (handler) => this.subscribe(name, handler),
    };
  }

  /** The values stay until this link, or a later one, brings new ones. */
  use(link?: Link): void {
    if (link === this.link) return;
    this.link = link;
    for (const watch of [...this.byId.values()]) this.restart(watch);
  }

  close(why: Failure): void {
    this.link = undefined;
    this.blank = Object.freeze({ isCurrent: false, error: new this.errorType(why) });
    for (const watch of [...this.byId.values()]) this.show(watch, this.blank);
  }

  /** Reads the body of a view's packet. */
  take(link: Link, bytes: Uint8Array): void {
    const watch = this.byId.get((bytes[0] << 8) | bytes[1]);
    if (!watch || link !== this.link) return;
    const [kind, payload, { value, isCurrent }] = [bytes[2], bytes.subarray(3), watch.state];
    try {
      if (kind === Update.NoValue) {
        this.show(watch, { isCurrent: false, error: new this.errorType(json(payload)) });
      } else if (kind === Update.Snapshot || (kind === Update.Patch && isCurrent)) {
        this.show(watch, { value: applyPatch(value, payload), isCurrent: true });
      }
    } catch (why) {
      const error = new this.errorType({ error: "bad_view", message: `${watch.name} cannot be read: ${why}` });
      this.report(error);
      this.show(watch, { value, isCurrent: false, error });
      // After a bad snapshot, the same one would come again and again.
      if (kind === Update.Patch) this.restart(watch);
    }
  }

  private subscribe(name: string, handler: (state: State) => unknown): () => void {
    const watch = this.byName.get(name) ?? this.add(name);
    let told: State;
    const tell = async () => {
      try {
        if (told !== watch.state) await handler((told = watch.state));
      } catch (error) {
        this.report(error);
      }
    };
    watch.subscribers.add(tell);
    void tell();
    return () => {
      watch.subscribers.delete(tell);
      // A component that takes another's place subscribes right after it, and keeps the value.
      void Promise.resolve().then(() => this.removeIfUnused(watch));
    };
  }

  private add(name: string): Watch {
    if (this.byId.size === IDS) throw new RangeError("too many views have subscribers; unsubscribe from some");
    do this.lastId = (this.lastId + 1) % IDS;
    while (this.byId.has(this.lastId));
    const watch: Watch = { id: this.lastId, name, state: this.blank, subscribers: new Set() };
    this.byName.set(name, watch);
    this.byId.set(watch.id, watch);
    this.restart(watch);
    return watch;
  }

  private removeIfUnused(watch: Watch): void {
    if (watch.subscribers.size || this.byId.get(watch.id) !== watch) return;
    this.byName.delete(watch.name);
    this.byId.delete(watch.id);
    // The gateway now has room for a watch that was over its limit.
    const fill = () => {
      const waiting = [...this.byId.values()].find(({ state }) => state.error?.error === "BadArgument");
      if (waiting) this.restart(waiting);
    };
    // It fails only where there is no watch to end: on a closed link, or an older gateway.
    this.link?.ask("millet.unwatch", { id: watch.id }).then(fill, () => {});
  }

  /** Asks for a snapshot and the patches after it, if there is a link. */
  private restart(watch: Watch): void {
    const link = this.link;
    link?.ask("millet.watch", { id: watch.id, view: watch.name }).catch((why) => {
      if (link === this.link) this.show(watch, { ...watch.state, isCurrent: false, error: new this.errorType(why) });
    });
    if (!this.blank.error) this.show(watch, { value: watch.state.value, isCurrent: false });
  }

  private show(watch: Watch, state: State): void {
    const { value, isCurrent, error } = watch.state;
    if (Object.is(value, state.value) && isCurrent === state.isCurrent && error === state.error) return;
    watch.state = Object.freeze(state);
    for (const tell of [...watch.subscribers]) if (watch.subscribers.has(tell)) tell();
  }
}
