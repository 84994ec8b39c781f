// Confirmed pushes: fetches them, runs their handlers one push at a time, and acknowledges them with the next fetch.

import { type Failure, MilletError } from "./error.js";
import type { Handlers } from "./handlers.js";
import { after } from "./host.js";
import type { Link } from "./link.js";
import type { Session } from "./session.js";

/** So many fetches in a row may fail, as in a failover, before `onError` hears of it. */
const QUIET_FAILURES = 6;
/** So many names fit into a fetch. A further event without a handler holds up the later pushes. */
const SKIPPED = 128;

interface Push {
  id: string;
  event: string;
  json: string;
}

export class Confirmed {
  /** Events without a handler. They stay in the outbox. */
  private readonly skip = new Set<string>();
  private isDue = false;
  private isRunning = false;
  /** The id of the push whose handlers run. */
  private showing?: string;
  /** Ends the wait for an answer or for the next try. */
  interrupt = () => {};

  constructor(
    private readonly active: () => Link | undefined,
    private readonly kept: Session,
    private readonly handlers: Handlers,
    private readonly report: (error: unknown) => void,
  ) {}

  /** After a login or a resume. A fetch on the former link may never be answered. */
  restart(): void {
    this.interrupt();
    void this.fetch();
  }

  /** An event has got a handler. */
  listen(event: string): void {
    if (this.skip.delete(event) || this.skip.size === SKIPPED) void this.fetch();
  }

  /** Acknowledges what was handled, before a logout. A push whose handler logs out must not come at every login. */
  flush(link: Link): void {
    if (this.showing) this.kept.handled.ids.push(this.showing);
    if (this.kept.handled.ids.length && link.welcome?.confirmed) this.ask(link).catch(() => {});
  }

  /** Fetches until nothing is left. */
  async fetch(): Promise<void> {
    this.isDue = true;
    if (this.isRunning) return;
    this.isRunning = true;
    for (let link, failures = 0; this.isDue && (link = this.active())?.welcome?.confirmed; ) {
      this.isDue = false;
      try {
        const pushes = await this.ask(link);
        if (pushes) await this.show(pushes, link);
        failures = 0;
      } catch (why) {
        this.isDue = true;
        if (link.end) continue;
        if (++failures === QUIET_FAILURES) this.tell("fetch_failed", `cannot be fetched: ${(why as Failure).error}`);
        await new Promise((resolve) => {
          const timer = after(Math.min(100 * 2 ** failures, 5000) * (1 + Math.random()), () => resolve(0));
          this.interrupt = () => resolve(clearTimeout(timer));
        });
      }
    }
    this.isRunning = false;
  }

  private ask(link: Link): Promise<Push[] | void> {
    return new Promise((resolve, reject) => {
      this.interrupt = resolve;
      link.ask("millet.Outbox.fetch", { handled: this.kept.handled.ids, skip: [...this.skip] }, resolve).catch(reject);
    });
  }

  private async show(pushes: Push[], link: Link): Promise<void> {
    const ids: string[] = [];
    // A handler that comes in the middle of a batch must not get a later push before an earlier one.
    const passed = new Set<string>();
    this.kept.setHandled(ids);
    await this.handlers.started;
    for (const { id, event, json } of pushes) {
      // Another page may have handled the rest meanwhile.
      if (this.active() !== link) return;
      if (passed.has(event)) continue;
      this.showing = id;
      const runs = this.handlers.run(event, [JSON.parse(json), "", id], "");
      if (runs.length) await Promise.all(runs);
      this.showing = undefined;
      if (runs.length || event === "millet.missed") {
        if (!runs.length) this.tell("missed", `were missed: ${json}`);
        ids.push(id);
        this.kept.setHandled(ids);
      } else {
        this.tell("no_handler", `wait for a handler of ${event}`);
        if (this.skip.size === SKIPPED) return;
        passed.add(event);
        this.skip.add(event);
      }
      this.isDue = true;
    }
  }

  private tell(error: string, what: string): void {
    this.report(new MilletError({ error, message: `confirmed pushes ${what}` }));
  }
}
