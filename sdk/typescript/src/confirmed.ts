// Confirmed pushes: fetches them, runs their handlers one push at a time, and acknowledges them with the next fetch.

import { type Failure, MilletError, type RetryLater } from "./error.js";
import type { Handlers, Runs } from "./handlers.js";
import { after } from "./host.js";
import type { Link } from "./link.js";
import { isTransient } from "./repeats.js";
import type { Session } from "./session.js";

/** So many fetches in a row may fail, as in a failover, before `onError` hears of it. */
const QUIET_FAILURES = 6;
/** So many names fit into a fetch. A further event without a handler holds up the later pushes. */
const SKIPPED = 128;
/** The first and the longest wait before a push is offered again, and the shortest that a handler can ask for. */
const RETRY_MS = 1000;
const MAX_RETRY_MS = 60_000;
const MIN_RETRY_MS = 100;
/** A fetch brings no more pushes. Beyond this the oldest overdue one is forgotten, so it may come again. */
const OVERDUE = 128;
/** So many errors may wrap the one that counts. */
const CAUSES = 8;

interface Push {
  id: string;
  event: string;
  json: string;
}

/** A push's handlers at work, what they have thrown, and the link that brought it. */
type Showing = Runs & { thrown: unknown[]; link: Link };

export class Confirmed {
  /** Events without a handler, or whose first push waits for a retry. They stay in the outbox. */
  private readonly skip = new Set<string>();
  /** By event: its next wait, and the timer that ends the present one. */
  private readonly retries = new Map<string, { ms: number; timer: ReturnType<typeof setTimeout> }>();
  /** By id: pushes that the others wait for no longer. Each stays in the outbox, and is settled when a fetch brings it. */
  private readonly overdue = new Map<string, Showing>();
  /** Ends the wait for the present push's handlers. */
  private timer?: ReturnType<typeof setTimeout>;
  private isDue = false;
  private isRunning = false;
  private isStopped = false;
  /** The id of the push whose handlers run. */
  private showing?: string;
  /** Ends the wait for an answer or for the next try. */
  private interrupt = () => {};

  constructor(
    private readonly active: () => Link | undefined,
    private readonly kept: Session,
    private readonly handlers: Handlers,
    private readonly report: (error: unknown) => void,
    private readonly handlerTimeout = 30_000,
  ) {}

  /** After a login or a resume. A fetch on the former link may never be answered. */
  restart(): void {
    this.interrupt();
    void this.fetch();
  }

  stop(): void {
    this.interrupt();
    this.isStopped = true;
    clearTimeout(this.timer);
    this.retries.forEach(({ timer }) => clearTimeout(timer));
  }

  /** An event has got a handler, or its wait is over. */
  listen(event: string): void {
    if (this.skip.delete(event) || this.skip.size === SKIPPED) void this.fetch();
  }

  /** A handler has ended or was removed, so an overdue push may be settled. */
  review(): void {
    if (this.overdue.size) void this.fetch();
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
      let shown = this.overdue.get(id);
      if (!shown) {
        this.showing = id;
        shown = this.start(id, event, json, link);
        if (shown.count) await this.waitFor(id, event, shown);
        this.showing = undefined;
      }
      // Its dialog may still be open, so it is not shown again.
      if ([...shown.open].some(({ isRemoved }) => !isRemoved)) continue;
      this.overdue.delete(id);
      // Handlers that are both overdue and removed, as those of an unmounted component, are given up.
      const thrown = shown.open.size ? [{ name: "RetryLater" }] : shown.thrown;
      // Whatever was thrown, the end of the connection may have caused it. The next one fetches the push again (C3).
      if (thrown.length && this.active() !== shown.link) return void (this.isDue = true);
      const retry = thrown.map(retryCause).find(Boolean);
      const last = this.retries.get(event);
      clearTimeout(last?.timer);
      this.retries.delete(event);
      if (!retry && (shown.count || event === "millet.missed")) {
        if (!shown.count) this.tell("missed", `were missed: ${json}`);
        ids.push(id);
        this.kept.setHandled(ids);
      } else {
        if (retry) this.postpone(event, retry.retryAfter, last?.ms);
        else this.tell("no_handler", `wait for a handler of ${event}`);
        if (this.skip.size === SKIPPED) return;
        passed.add(event);
        this.skip.add(event);
      }
      this.isDue = true;
    }
  }

  private start(id: string, event: string, json: string, link: Link): Showing {
    const thrown: unknown[] = [];
    const runs = this.handlers.run(event, [JSON.parse(json), "", id], "", (error) => {
      thrown.push(error);
      if ((error as Error)?.name !== "RetryLater") this.report(error);
    });
    return { ...runs, thrown, link };
  }

  /** Waits until the handlers have ended or are overdue. */
  private async waitFor(id: string, event: string, shown: Showing): Promise<void> {
    await new Promise((resolve) => {
      // A handler may have ended the client, and a timer would keep its program alive.
      if (!this.isStopped) this.timer = after(this.handlerTimeout, () => resolve(0));
      void shown.ended.then(resolve);
    });
    clearTimeout(this.timer);
    if (!shown.open.size) return;
    this.tell("stuck_handler", `go on without a handler of ${event} that has not ended`);
    if (this.overdue.set(id, shown).size > OVERDUE) this.overdue.delete([...this.overdue.keys()][0]);
    this.isDue = true;
    void shown.ended.then(() => this.review());
  }

  private postpone(event: string, askedMs?: number, ms = RETRY_MS): void {
    const wait = askedMs ?? ms * (1 - Math.random() / 2);
    const timer = after(wait > MIN_RETRY_MS ? wait : MIN_RETRY_MS, () => this.listen(event));
    this.retries.set(event, { timer, ms: Math.min(2 * ms, MAX_RETRY_MS) });
  }

  private tell(error: string, what: string): void {
    this.report(new MilletError({ error, message: `confirmed pushes ${what}` }));
  }
}

/** The error or cause for which a push must come again. It goes by name, since each bundle has its own classes. */
function retryCause(thrown: unknown): MilletError | RetryLater | undefined {
  for (let left = CAUSES; thrown && left--; thrown = (thrown as { cause?: unknown }).cause) {
    const error = thrown as MilletError | RetryLater;
    if (error.name === "RetryLater" || (error.name === "MilletError" && isTransient(error))) return error;
  }
}
