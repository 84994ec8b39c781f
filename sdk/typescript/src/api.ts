// The types that applications see.

import type { MilletError } from "./error.js";

/** Settings of `connect`. */
export interface Options {
  /** The user's token. A function is asked again before the token expires. Without one, log in by an open method. */
  token?: string | (() => string | Promise<string>);
  /** Logs in when there is neither a session to resume nor a `token`; `@millet/client/kit` has one. */
  relogin?: Relogin;
  /** The application's version, such as `1.4.0`. A gateway that wants a later one ends the client with `old_client`. */
  version?: string;
  /** Asked before each dial, with the address whose turn it is; `@millet/client/locate` has one. */
  locate?: (url: string) => Promise<string>;
  /** Lets gateways compress what they send: pass `lz4` of `@millet/client/lz4`. */
  lz4?: (block: Uint8Array) => ArrayBuffer;
  /** A class with the interface of browsers' WebSocket. Default: the global one; `@millet/client/webtransport` has another. */
  WebSocket?: new (url: string) => unknown;
  /** Keeps the session over a reload. Default: a page's `sessionStorage`; `null`: nothing is kept. */
  storage?: Storage | null;
  /** Milliseconds for `connect`, for a request, and for the token function. Default: 30,000. */
  timeout?: number;
  /** Milliseconds after which an answer is overdue and a ping is sent, which gets twice as long. Default: 2,000. */
  patience?: number;
  /** Milliseconds for which other confirmed pushes wait for the handlers of one. Default: 30,000. */
  handlerTimeout?: number;
  /** Whether requests to `once` and `idempotent` methods are repeated through failures. Default: true. */
  repeat?: boolean;
  /** Gets failures that no promise can report: of handlers, renewals, `sendNewest` and the storage. Default: `console.error`. */
  onError?: (error: unknown) => void;
  /** Ends `connect`, or later the client, without a logout. The stored session stays for the next `connect`. */
  signal?: Signal;
}

/** Logs in by an open method, with a secret that it keeps. `report` leads to the option `onError`. */
export interface Relogin {
  /**
   * Runs at `connect`, and when the session of the user `former` has ended. It resolves also if it cannot log in.
   * A rejection with `{ error, message }` ends the client, unless it has `reconnect: true`.
   */
  logIn(link: Connection, report: (error: unknown) => void, former?: string): Promise<void>;
  /** Runs for each new connection, and with the name of each push. */
  hear(link: Connection, report: (error: unknown) => void, event?: string): void;
  /** Runs at `close`. */
  logOut(link?: Connection): void;
}

/** One connection, as a `Relogin` sees it. */
export interface Connection {
  /** Set after its login. */
  readonly welcome?: { user: string };
  /** Set when it has ended. */
  readonly end?: unknown;
  /** Calls a route once. `take` gets the result. */
  ask(route: string, args: object, take?: (result: unknown) => void): Promise<void>;
}

/** What is needed of an `AbortSignal`. */
export interface Signal {
  readonly aborted: boolean;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}

/** What is needed of `sessionStorage`. */
export interface Storage {
  getItem(key: string): string | null | undefined;
  setItem(key: string, value: string): void;
  removeItem(key: string): void;
}

/** Settings of a request. */
export interface CallOptions {
  /** Milliseconds until it fails, the wait for a connection included. */
  timeout?: number;
  /** Overrides the option of `connect`. */
  repeat?: boolean;
  /** Names the request, in 1 to 255 bytes. A `once` method gives the same user and id the first answer, also after a reload. */
  id?: string;
}

/** A grain's interface, as `milletctl sdk typescript` writes it. `methods` and `views` are types only. */
export interface Service<Methods, Views = unknown> {
  readonly name: string;
  readonly methods?: Methods;
  readonly views?: Views;
}

/** A value in which nothing can be changed. */
export type Immutable<T> = T extends object ? { readonly [Key in keyof T]: Immutable<T[Key]> } : T;

/** What is known of a view. Each change makes a new object. */
export interface ViewState<Value> {
  /** Frozen. Parts that have not changed are the same objects as before. */
  readonly value?: Immutable<Value>;
  /** False until the first value comes, and from the end of a connection until the next one brings the value. */
  readonly isCurrent: boolean;
  /** Why no value comes, such as `not_in_room`. */
  readonly error?: MilletError;
}

/** A value that a grain shows. It is watched while it has subscribers. */
export interface View<Value> {
  readonly client: Client<unknown>;
  /** `Interface.method` or `Interface/key.method`. */
  readonly name: string;
  /** The present state. Without a subscriber it has no value. */
  read(): ViewState<Value>;
  /** Calls the handler at once, and after each change. Returns a function that removes it. */
  subscribe(handler: (state: ViewState<Value>) => unknown): () => void;
}

/** `offline` is final. */
export type State = "online" | "resuming" | "offline";

/** Events are missing here; load again what they would have told. */
export interface Gap {
  /** A room's name, or `""` for the user's own events. */
  readonly stream: string;
}

/** The events of one room. `on` returns a function that removes the handler. */
export interface Room<Events> {
  on(event: "gap", handler: (gap: Gap) => unknown): () => void;
  on<Name extends keyof Events & string>(event: Name, handler: (event: Events[Name]) => unknown): () => void;
}

/** A user's session, over as many connections as it takes. */
export interface Client<Events = Record<string, any>> {
  /** Whether requests leave now, wait, or fail. */
  readonly state: State;
  /** The user's id; undefined before a login and when offline. */
  readonly user: string | undefined;
  /** The session's number, as grains see it. */
  readonly session: number | undefined;
  /** The rooms that grains have let the session into. */
  readonly rooms: readonly string[];
  /** The address of the gateway that was used last. */
  readonly url: string;

  /** Calls `Interface.method` or `Interface/key.method`. A `Uint8Array` makes a binary call. Rejects with a `MilletError`. */
  request<Result = unknown>(route: string, args?: object, options?: CallOptions): Promise<Result>;
  /** The methods of a grain; without a key, of the user's own. */
  grain<Methods>(service: Service<Methods>, key?: string | number | bigint, options?: CallOptions): Methods;

  /** Hears each change of `state`. Every `on` returns a function that removes the handler. */
  on(event: "state", handler: (state: State, why?: MilletError) => unknown): () => void;
  /** Hears of missing events, before the events that follow them. */
  on(event: "gap", handler: (gap: Gap) => unknown): () => void;
  /** Hears each change of `user`, as after a login by an open method. */
  on(event: "millet.user", handler: (user: string | undefined) => unknown): () => void;
  /** Hears how many confirmed pushes have expired, or have found the user's outbox full. */
  on(event: "millet.missed", handler: (missed: { expired: number; dropped: number }) => unknown): () => void;
  /**
   * Hears an event from any room, or from the user's own stream `""`. A confirmed push has an `id`, and is acknowledged
   * when its handlers and their promises have ended. It comes again if one throws `RetryLater`, or could not reach the cluster.
   */
  on<Name extends keyof Events & string>(
    event: Name,
    handler: (event: Events[Name], stream: string, id?: string) => unknown,
  ): () => void;
  /** Hears each change of `rooms`. A room that was left goes after its last event. */
  onRooms(handler: (rooms: readonly string[]) => unknown): () => void;
  /** Selects one room's events. It does not join: only grains let users in. */
  room(name: string): Room<Events>;

  /** Logs out. Requests under way get their answers; those that wait fail. Never rejects. */
  close(): Promise<void>;
}
