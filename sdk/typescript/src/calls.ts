// The application's requests, from `request` to their answers: order, deadlines, limits, and what is sent again.

import type { CallOptions } from "./api.js";
import { type Failure, MilletError } from "./error.js";
import type { Answer, Link } from "./link.js";
import { after } from "./host.js";
import { Budget, type Mark, SETTLED_MS, isPassing, newId, pause } from "./repeats.js";
import { BINARY, utf8 } from "./wire.js";

/** Requests on the wire, and their bytes: below the limits at which a gateway stops reading, so it still hears pings. */
const SENT = 32;
const SENT_BYTES = 96 * 1024;
/** Requests without an answer. More fail with `too_many_calls`. */
const OPEN = 4096;
/** Route and arguments: a packet's 64 KiB less flag, id and the route's length. More fail with `packet_too_large`. */
const REQUEST_BYTES = 64 * 1024 - 6;

interface Call {
  route: Uint8Array;
  body: Uint8Array;
  /** `BINARY`, or 0 for JSON. */
  flag: number;
  /** The parts of its route. */
  service: string;
  key: string;
  method: string;
  /** The application's, or that of a try that may have run. */
  id?: Uint8Array;
  mayRepeat: boolean;
  /** What the gateway of its last try has said of its method. */
  mark?: Mark;
  failures: number;
  /** Tries that may have run, and the link of the last, while that one may still start. */
  doubts: number;
  lostOn?: Link;
  /** Set while it waits to be repeated. */
  rest?: ReturnType<typeof setTimeout>;
  deadline: number;
  /** Where it is under way. */
  link?: Link;
  settle(failure: Failure | undefined, result?: unknown): void;
  expire(): void;
}

export class Calls {
  /** In the order in which they were made. */
  private readonly open = new Set<Call>();
  /** Those of them that are on the wire. */
  private readonly sent = new Set<Call>();
  private readonly budget = new Budget();
  private link?: Link;
  private end?: Failure;
  private onQuiet?: () => void;

  add(name: string, args: object, { timeout, repeat, id }: CallOptions & { timeout: number }): Promise<any> {
    return new Promise((resolve, reject) => {
      if (this.end) throw new MilletError(this.end);
      if (this.open.size >= OPEN) {
        throw new MilletError({ error: "too_many_calls", message: `${OPEN} requests wait for their answers` });
      }
      const call: Call = {
        ...encode(name, args, id),
        mayRepeat: repeat !== false,
        failures: 0,
        doubts: 0,
        deadline: Date.now() + timeout,
        settle: (failure, result) => {
          clearTimeout(timer);
          clearTimeout(call.rest);
          call.mayRepeat = false;
          // One that expires on the wire counts there until the gateway has answered.
          if (!call.link) this.open.delete(call);
          // That the last try has not run says nothing of an earlier one.
          if (call.doubts && failure?.ran === "no") {
            failure = { ...failure, message: `an earlier try may have run; then: ${failure.message}`, ran: "unknown" };
          }
          failure ? reject(new MilletError(failure)) : resolve(result);
        },
        expire: () => {
          const message = `${name} has no answer after ${timeout} ms`;
          call.deadline = 0;
          call.settle({ error: "deadline", message, ran: call.link ? "unknown" : "no" });
        },
      };
      const timer = after(timeout, () => {
        call.expire();
        this.pump();
      });
      this.open.add(call);
      this.pump();
    });
  }

  /** Requests leave on this link from now on. */
  use(link: Link): void {
    this.link = link;
    this.pump();
  }

  /** Requests wait from now on. Resolves when none is on the wire, or after `ms`. */
  hold(ms: number): Promise<void> {
    this.link = undefined;
    return new Promise((resolve) => {
      const timer = after(ms, resolve);
      this.onQuiet = () => resolve(clearTimeout(timer));
      this.pump();
    });
  }

  /** Fails all that are not on the wire, and all later ones. */
  close(why: Failure): void {
    this.end = { ...why, ran: "no" };
    for (const call of this.open) if (!call.link) call.settle(this.end);
  }

  /** Sends what may be sent. */
  pump(): void {
    const [first] = this.sent;
    if (!first) this.onQuiet?.();
    const link = this.link;
    // Nothing overtakes a request on an older link: its farewell may still hand the request back.
    if (!link || (first && first.link !== link) || link.checkDoubt()) return;
    // Grains whose later requests wait, so that a repeat keeps its place.
    const held = new Set<string>();
    for (const call of this.open) {
      if (link.end || this.sent.size >= SENT) return;
      const grain = grainOf(call, link);
      if (held.has(grain)) continue;
      if (!call.link && !call.rest) {
        if ([...this.sent].reduce((sum, { body }) => sum + body.length, call.body.length) > SENT_BYTES) return;
        this.offer(call, link);
      }
      if (call.mayRepeat && (call.rest || (call.mark && call.mark !== "read"))) held.add(grain);
    }
  }

  /** Sends a request whose turn has come, lets it wait, or fails it. */
  private offer(call: Call, link: Link): void {
    // Timers stand still while a laptop sleeps.
    if (Date.now() > call.deadline) return call.expire();
    if (call.flag && !link.binary) {
      return call.settle({ error: "bad_request", message: "the gateway takes only JSON", ran: "no" });
    }
    const mark = link.welcome?.repeatable?.[call.service]?.[call.method];
    if (call.id && (!mark || (call.doubts && mark !== call.mark))) {
      const message = "an id needs a login, and a method that the gateway knows as once or idempotent";
      return call.settle({ error: "not_repeatable", message, ran: "no" });
    }
    // A late first try would undo the requests that follow. On one link, the gateway sees to that.
    const mayStillStart = mark === "idempotent" && call.lostOn && call.lostOn !== link;
    call.lostOn = undefined;
    if (mayStillStart) return this.rest(call, SETTLED_MS);
    if (call.failures && !this.budget.take(Date.now())) return this.rest(call, pause(++call.failures));
    call.mark = mark;
    this.send(call, link);
  }

  private send(call: Call, link: Link): void {
    const sentAt = Date.now();
    const id = call.id ?? (call.mark && call.mayRepeat ? utf8(newId()) : undefined);
    const fits = !!id && hasRoom(call.route, call.body, id);
    if (!fits) call.mark = undefined;
    // A read holds nothing back. Its repeat must not see what a later request has changed.
    for (const other of this.sent) {
      if (call.mark !== "read" && grainOf(other, link) === grainOf(call, link)) other.mark = undefined;
    }
    call.link = link;
    this.sent.add(call);
    const answer: Answer = (failure, result) => {
      call.link = undefined;
      this.sent.delete(call);
      if (failure?.ran === "unknown") Object.assign(call, { id, doubts: call.doubts + 1, lostOn: link });
      const isHandedBack = link.end?.ran === "no" && !this.end;
      if (!isHandedBack) this.answered(call, Date.now() - sentAt, failure, result);
      if (!link.end) this.pump();
    };
    link.request(call.route, call.body, answer, fits ? id : undefined, call.flag);
  }

  private answered(call: Call, tookMs: number, failure: Failure | undefined, result: unknown): void {
    if (!failure || failure.error === "refused") this.budget.answered(call.failures > 0);
    const isRepeated = failure && call.mark && call.mayRepeat && !this.end && isPassing(failure, call.doubts, tookMs);
    if (isRepeated) this.rest(call, pause(++call.failures));
    else call.settle(failure, result);
  }

  private rest(call: Call, ms: number): void {
    call.rest = after(ms, () => {
      call.rest = undefined;
      this.pump();
    });
  }
}

/** The same for all routes to one grain. Without a key, a route means the user's grain or the grain 0. */
function grainOf({ service, key }: Call, link: Link): string {
  return !key || key === "0" || key === link.welcome?.user ? service : `${service}/${key}`;
}

function hasRoom(route: Uint8Array, body: Uint8Array, id?: Uint8Array): boolean {
  return route.length + body.length + (id ? 2 + id.length : 0) <= REQUEST_BYTES;
}

/** JSON has no `bigint`, and would make null of `NaN` and the infinities. */
function numberAsText(_: string, value: unknown): unknown {
  return typeof value === "bigint" || (typeof value === "number" && !isFinite(value)) ? `${value}` : value;
}

export function encode(name: string, args: object, ownId?: string) {
  const flag = args instanceof Uint8Array ? BINARY : 0;
  let route, body;
  try {
    route = utf8(name);
    // A copy, since a repeat must send the same bytes.
    if (flag) body = new Uint8Array(args as Uint8Array);
    else body = utf8(JSON.stringify(args, numberAsText));
  } catch (error) {
    throw new MilletError({ error: "bad_request", message: `the arguments of ${name} are not JSON: ${error}` });
  }
  if (route.length > 255) throw new MilletError({ error: "bad_request", message: "a route has at most 255 bytes" });
  const id = typeof ownId === "string" ? utf8(ownId) : undefined;
  if (ownId !== undefined && (!id?.length || id.length > 255)) {
    throw new MilletError({ error: "bad_request", message: "an id is text of 1 to 255 bytes" });
  }
  if (!hasRoom(route, body, id)) {
    throw new MilletError({ error: "packet_too_large", message: `${name} is over the limit of 64 KiB` });
  }
  const [, service = "", key = "", method = ""] = /^([^/]*)\/?([^]*)\.([^.]*)$/.exec(name) ?? [];
  return { route, body, flag, id, service, key, method };
}
