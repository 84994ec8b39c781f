// When a failed request is sent again (docs/requests.md): which failures, after what pause, and the client's budget.

import type { Failure } from "./error.js";

/** Why a method may be repeated. */
export type Mark = "once" | "idempotent" | "read";
/** By interface and method, as a gateway tells after a login. */
export type Repeatable = Record<string, Record<string, Mark>>;

/** A call that a gateway has handed on cannot start after this time. */
export const SETTLED_MS = 6250;
/** Tries that may have run. A failover causes one or two; more have a cause that stays. */
const UNKNOWN_TRIES = 8;
/** A transaction that is aborted so late has run into the gateway's deadline of 5 s. */
const LATE_MS = 4000;
const PASSING = ["Unavailable", "DeadlineExceeded", "Moved", "Fenced", "busy"];
/** The application should feel these at once, unless that would leave it with "unknown". */
const PRESSURE = ["Overloaded", "ActivateFailed", "Quarantined", "rate_limit"];
/** The cost of a repeat in answers, a full budget, and the time between repeats while it is spent. */
const COST = 10;
const FULL = 64 * COST;
const PROBE_MS = 1000;

/** Whether another try may help. `doubts` counts the tries that may have run, this one included. */
export function isPassing({ error, ran }: Failure, doubts: number, tookMs: number): boolean {
  if (ran === "unknown") return doubts < UNKNOWN_TRIES;
  if (error === "Aborted") return tookMs > LATE_MS;
  return ran === "no" && (PASSING.includes(error) || (doubts > 0 && PRESSURE.includes(error)));
}

/** Whether a request has failed for want of the cluster, and not by its own fault. */
export function isTransient({ error, ran }: Failure): boolean {
  return ran === "unknown" || [...PASSING, ...PRESSURE, "Aborted", "deadline", "too_many_calls"].includes(error);
}

/** Doubles from 0.1 s to 1 s, and is shortened at random by half at most. */
export function pause(failures: number): number {
  return Math.min(25 * 2 ** failures, 500) * (1 + Math.random());
}

/** An id need not be secret, only new among those of one user. Some engines have no `crypto`. */
export function newId(): string {
  return [Date.now(), Math.random(), Math.random()].map((part) => part.toString(36)).join("");
}

/** While the budget is spent the breaker is open, and only probes leave. */
export class Budget {
  private spent = 0;
  private lastAt = 0;

  /** Pays for a repeat, if one may leave now. */
  take(now: number): boolean {
    if (this.spent + COST > FULL && Math.abs(now - this.lastAt) < PROBE_MS) return false;
    this.spent = Math.min(this.spent + COST, FULL);
    this.lastAt = now;
    return true;
  }

  /** An answered repeat pays for two more, so waiting requests soon follow a probe. */
  answered(wasRepeat: boolean): void {
    this.spent = Math.max(0, this.spent - (wasRepeat ? 2 * COST : 1));
  }
}
