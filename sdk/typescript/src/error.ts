// The one error type: for refusals and farewells of the gateway, and for failures on this side.

/** Whether the method ran. After `no` it is safe to repeat the request. */
export type Ran = "no" | "yes" | "unknown";

/** An error or a farewell as the gateway writes it. */
export interface Failure {
  error: string;
  message: string;
  ran?: Ran;
  details?: unknown;
  reason?: string;
  reconnect?: boolean;
  retry_after_ms?: number;
}

/** Why a request has failed or a connection has ended. */
export class MilletError extends Error {
  readonly name = "MilletError";
  /** A name for programs, such as `refused`, `deadline` or `kicked`. */
  readonly error: string;
  /** Whether the method ran. */
  readonly ran: Ran;
  /** The method's own error for `refused`; what the token function threw for `no_token`; `{ until_ms }` for `banned`. */
  readonly details?: unknown;
  /** The application's text for `kicked` and `banned`. */
  readonly reason?: string;
  /** For `rate_limit` and `crowded`: milliseconds after which another try may succeed. */
  readonly retryAfter?: number;

  constructor(failure: Failure) {
    super(failure.message);
    this.error = failure.error;
    this.ran = failure.ran ?? "no";
    this.details = failure.details;
    this.reason = failure.reason;
    this.retryAfter = failure.retry_after_ms;
  }
}

/** Thrown by the handler of a confirmed push: the push stays in the outbox, and is offered again. */
export class RetryLater extends Error {
  readonly name = "RetryLater";

  /** `retryAfter` is in milliseconds. Without it, the wait doubles from 1 s to 1 min. */
  constructor(readonly retryAfter?: number) {
    super("only a confirmed push comes again");
  }
}
