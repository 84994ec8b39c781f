// The client: one loop that dials, logs in, waits until the link ends or asks for a move, and dials again.

import type { CallOptions, Client, Options, Room, Service, State, Storage } from "./api.js";
import { backoff } from "./backoff.js";
import { Calls } from "./calls.js";
import { Confirmed } from "./confirmed.js";
import { type Failure, MilletError } from "./error.js";
import { openSocket } from "./firefox.js";
import { type Handler, Handlers } from "./handlers.js";
import { Link, type Listener } from "./link.js";
import { after, tabStorage, watchPage } from "./host.js";
import { Session, type Welcome } from "./session.js";
import { Tokens } from "./tokens.js";
import type { Watches } from "./watches.js";

/** How long a move waits for open answers. Later ones still come on the old link. */
const MOVE_WAIT_MS = 50;
/** A second loss within this time is not followed by a try at once. */
const FLAP_MS = 1000;
const REPLACED = { error: "replaced", message: "a later connect has taken the session over" };

/** The latest client of each stored session. React's strict mode and hot reloads connect twice in one page. */
const latest = new WeakMap<Storage, Map<string, Driver>>();

export class Driver implements Client<any> {
  state: State = "resuming";
  url = "";
  /** The link whose streams count (E24). */
  active?: Link;
  readonly report: (error: unknown) => void;

  private readonly timeout: number;
  private readonly calls = new Calls();
  private readonly handlers: Handlers;
  private views?: Watches;
  private readonly kept: Session;
  private readonly confirmed: Confirmed;
  private readonly tokens?: Tokens;
  private readonly unwatch: () => void;
  private readonly connectTimer: ReturnType<typeof setTimeout>;
  /** All that are open: more than one during a move. */
  private readonly links = new Set<Link>();
  private lastFailure?: Failure;
  /** A session that has ended, until the next login tells the gaps of its streams. */
  private former?: { user: string; streams: string[]; why: Failure };
  /** Why it is offline. */
  private end?: Failure;
  private closing?: Promise<void>;
  /** The next client of the same stored session, and what lets it begin. */
  private heir?: { client: Driver; begin?: () => void };
  /** The last token that was refused for a kick. */
  private revoked?: string;
  private toldRooms = "";
  private toldUser?: string;
  /** Ends the loop's present wait. */
  private wake = () => {};

  /** `connected` is called once, and is unset from then on. */
  constructor(
    private readonly urls: string[],
    private readonly options: Options,
    private connected?: (error?: MilletError) => void,
  ) {
    const { token, timeout = 30_000, storage = tabStorage(), onError = console.error, signal } = options;
    const key = `millet ${[...urls].sort()}`;
    this.timeout = timeout;
    this.report = (error) => void Promise.resolve(error).then(onError).catch(console.error);
    this.handlers = new Handlers(this.report, (event) => this.confirmed.listen(event), () => this.confirmed.review());
    this.kept = new Session(storage, key, this.report);
    const reader = () => (this.isReplaced ? undefined : this.active);
    this.confirmed = new Confirmed(reader, this.kept, this.handlers, this.report, options.handlerTimeout);
    if (token != null) this.tokens = new Tokens(token, timeout);
    // Vue's `ref` calls methods on a proxy, through which the socket would not work.
    for (const name of ["request", "grain", "watches", "on", "onRooms", "room", "close"] as const) {
      Object.assign(this, { [name]: this[name].bind(this) });
    }
    const unwatchPage = watchPage((event) => {
      if ((event as PageTransitionEvent).persisted) this.kept.reloadSecrets();
      this.links.forEach((link) => link.ping());
      this.wake();
    });
    this.connectTimer = after(timeout, () =>
      this.stop(this.lastFailure ?? { error: "deadline", message: `not connected after ${timeout} ms` }),
    );
    const clients = (storage && latest.get(storage)) ?? new Map<string, Driver>();
    const abort = () => this.stepAside({ error: "aborted", message: "the signal has ended the client" });
    signal?.addEventListener("abort", abort);
    this.unwatch = () => {
      unwatchPage();
      signal?.removeEventListener("abort", abort);
      if (clients.get(key) === this) clients.delete(key);
    };
    if (signal?.aborted) {
      abort();
      return;
    }
    const older = clients.get(key);
    if (storage) latest.set(storage, clients.set(key, this));
    const begin = () => {
      this.kept.restore();
      void this.run();
    };
    if (older) older.bequeath(this, begin);
    else begin();
  }

  get user() {
    return this.kept.user;
  }

  get session() {
    return this.kept.number;
  }

  get rooms() {
    return this.kept.rooms;
  }

  request(route: string, args: object = {}, options?: CallOptions): Promise<any> {
    const repeat = options?.repeat ?? this.options.repeat;
    return this.calls.add(route, args, { timeout: options?.timeout ?? this.timeout, repeat, id: options?.id });
  }

  grain<Methods>(service: Service<Methods>, key?: string | number | bigint, options?: CallOptions): Methods {
    const grain = key === undefined ? service.name : `${service.name}/${key}`;
    // `await`, JSON and printing look for these names, and must not cause a call.
    const get = (plain: any, method: string | symbol) =>
      typeof method === "symbol" || method === "then" || method === "toJSON" || method in plain
        ? plain[method]
        : (args?: object) => this.request(`${grain}.${method}`, args, options);
    return new Proxy({}, { get });
  }

  /** For `@millet/client/views`, which brings the class: a page without views does not load it. */
  watches(type: typeof Watches): Watches {
    return (this.views ||= new type(this.report, MilletError, this.user ? this.active : undefined, this.end));
  }

  on(event: string, handler: Handler): () => void {
    return this.handlers.on(event === "state" || event === "gap" ? `millet.${event}` : event, handler);
  }

  onRooms(handler: Handler): () => void {
    return this.handlers.on("millet.rooms", handler);
  }

  room(name: string): Room<any> {
    return {
      on: (event: string, handler: Handler) => this.handlers.on(event === "gap" ? "millet.gap" : event, handler, name),
    };
  }

  close(): Promise<void> {
    if (this.isReplaced) this.stop(REPLACED);
    const link = this.active;
    if (!this.heir) this.options.relogin?.logOut(link);
    if (link && this.user) {
      // `stop` leaves it open, for the last answers and the farewell.
      this.links.delete(link);
      this.confirmed.flush(link);
      this.closing = link.logOut(this.timeout);
    }
    this.stop({ error: "logged_out", message: "the client has ended the session" });
    return Promise.resolve(this.closing);
  }

  private get isOffline(): boolean {
    return this.state === "offline";
  }

  /** The session is a later client's now. This one must neither resume it nor log out. */
  private get isReplaced(): boolean {
    const heir = this.heir?.client;
    return !!heir && !heir.isOffline && !!this.user && heir.user === this.user;
  }

  /** Leaves the stored session to a later client, once this one's own login cannot get in its way. */
  private bequeath(client: Driver, begin: () => void): void {
    this.heir = { client, begin };
    if (!this.connected) this.handOver();
  }

  private handOver(): void {
    const begin = this.heir?.begin;
    if (!begin) return;
    this.heir!.begin = undefined;
    this.kept.release();
    begin();
  }

  /** Stops, and keeps the stored session. */
  private stepAside(why: Failure): void {
    this.kept.release();
    this.stop(why);
  }

  private async run(): Promise<void> {
    let failures = 0;
    let lostAt = 0;
    const begunAt = Date.now();
    for (let tries = 0; !this.isOffline; tries++) {
      const isTokenNew = !this.tokens || this.tokens.isStale;
      try {
        if (isTokenNew) await this.tokens?.fetch();
        const known = this.urls[tries % this.urls.length];
        // Every third try takes the known address: the client may be unable to reach the located ones.
        const url = this.options.locate && failures % 3 < 2 ? await this.locate(known) : known;
        if (this.isOffline) return;
        const link = this.dial(url, failures);
        await this.enter(link);
        while (this.active === link && !link.isLeaving) await this.wait(Infinity);
        this.lastFailure = link.end;
        failures = Math.abs(Date.now() - lostAt) < FLAP_MS ? 1 : 0;
        lostAt = Date.now();
      } catch (thrown) {
        if (this.isOffline) return;
        const why = (this.lastFailure = thrown as Failure);
        // The stored session stays for the updated page.
        if (why.error === "old_client") return this.stepAside(why);
        if (this.mend(why, isTokenNew)) continue;
        const isTheTokens = ["no_token", "token_expired", "token_revoked"].includes(why.error);
        const isFinal = isTheTokens ? !this.mayGetBetterToken(why) : !why.reconnect || why.error === "session_ended";
        if (isFinal) return this.stop(why);
        if (isTheTokens && !this.connected) this.report(new MilletError(why));
        // A move may meet other gateways that are leaving, and shows only when it has tried them all.
        if (++failures > this.urls.length && !this.active) this.setState("resuming", why);
      }
      await this.backOff(failures, lostAt || begunAt, this.lastFailure?.retry_after_ms);
    }
  }

  private async locate(known: string): Promise<string> {
    try {
      return await this.options.locate!(known);
    } catch (error) {
      this.report(error);
      return known;
    }
  }

  private dial(url: string, failures: number): Link {
    let socket;
    try {
      if (!url) throw "no address";
      socket = openSocket(url, this.options.WebSocket);
    } catch (error) {
      throw { error: "bad_options", message: `cannot dial ${url}; check it and the option WebSocket: ${error}` };
    }
    const listener: Listener = {
      position: (stream, id, offset, gap) => {
        if (link !== this.active) return;
        this.kept.setPosition(stream, [id, offset]);
        if (gap) this.tellGap(stream);
      },
      push: (route, body, stream) => this.push(link, route, body, stream),
      view: (bytes) => this.views?.take(link, bytes),
      tick: () => {
        this.calls.pump();
        if (link === this.active) this.tokens?.renewIfDue(link).catch((why) => this.report(new MilletError(why)));
      },
      ended: (why) => this.ended(link, why),
    };
    const link: Link = new Link(url, socket, this.options.patience ?? 2000, failures, listener, this.options);
    this.links.add(link);
    return link;
  }

  /** Makes the link the active one. During a move, the old one serves until this one is ready (E24). */
  private async enter(link: Link): Promise<void> {
    await link.ready;
    // Before a login any open answer may bring one, which must then be resumed.
    await this.calls.hold(this.user ? MOVE_WAIT_MS : this.timeout);
    if (this.isReplaced) this.stop(REPLACED);
    const old = this.active;
    if (link.end) {
      if (old) this.calls.use(old);
      throw link.end;
    }
    this.active = undefined;
    this.views?.use();
    try {
      if (!this.user && !this.tokens) {
        old?.close();
        return await this.enterWithoutToken(link);
      }
      const login = { token: this.tokens?.current, user: this.former?.user, resume: this.kept.resume(link.secret) };
      await link.ask("millet.login", login, (welcome: Welcome) => this.loggedIn(link, welcome));
    } catch (why) {
      link.close();
      throw why;
    }
  }

  /** If `relogin` logs in, the push `millet.session` activates the link. */
  private async enterWithoutToken(link: Link): Promise<void> {
    const { former, options } = this;
    if (options.relogin && (this.connected || former)) await options.relogin.logIn(link, this.report, former?.user);
    if (link.welcome) return;
    if (link.end || former) throw link.end ?? former?.why;
    this.activate(link);
  }

  private loggedIn(link: Link, welcome: Welcome): void {
    // Requests that wait were made in the former user's name. Older gateways do not check `user`.
    if (this.former && this.former.user !== welcome.user) {
      return this.stop({ error: "other_user", message: "the new token is another user's; connect again" });
    }
    link.welcome = welcome;
    this.kept.welcome(welcome, link.secret);
    this.tokens?.accepted(welcome.expires_in_ms);
    this.activate(link);
  }

  private activate(link: Link): void {
    this.active = link;
    this.url = link.url;
    this.calls.use(link);
    this.confirmed.restart();
    this.options.relogin?.hear(link, this.report);
    this.setState("online");
    this.tellRooms();
    for (const stream of this.former?.streams ?? []) this.tellGap(stream);
    this.former = undefined;
    if (this.connected) this.handlers.start();
    this.settleConnect();
    if (this.user) this.views?.use(this.active);
  }

  /** Removes the cause of a refused login, if that can be done here. */
  private mend(why: Failure, isTokenNew: boolean): boolean {
    const hasEnded = why.error === "session_ended";
    if (this.tokens && !isTokenNew && (why.error === "token_expired" || why.error === "bad_token")) {
      this.tokens.current = undefined;
    } else if (this.user && this.connected && (hasEnded || !why.reconnect)) {
      this.kept.forget();
    } else if (this.user && (this.tokens || this.options.relogin) && hasEnded) {
      this.former = { user: this.user, streams: this.kept.forget(), why };
      this.setState("resuming", why);
    } else {
      return false;
    }
    return true;
  }

  /** Whether the token function is asked again, after a wait. */
  private mayGetBetterToken(why: Failure): boolean {
    const tokens = this.tokens;
    if (!tokens?.canChange) return false;
    // A token from the second of a kick counts as older than the kick. The issuer's next one will do.
    const isRevoked = why.error === "token_revoked";
    const mayChange = isRevoked ? !!why.retry_after_ms && tokens.current !== this.revoked : !this.connected;
    if (isRevoked) this.revoked = tokens.current;
    tokens.current = undefined;
    return mayChange;
  }

  private push(link: Link, route: string, body: any, stream: string): void {
    if (route === "millet.move") {
      link.isLeaving = true;
      this.wake();
    }
    if (route === "millet.error") this.report(new MilletError(body));
    if (route === "millet.session" && !this.active) return this.loggedIn(link, body);
    if (link !== this.active) return;
    if (route === "millet.session") link.welcome = body;
    this.options.relogin?.hear(link, this.report, route);
    if (route === "millet.session") this.kept.welcome(body, link.secret);
    else if (route === "millet.rooms") this.kept.setRooms(body);
    else if (!route.startsWith("millet.")) this.kept.advance(stream);
    if (route === "millet.session" || route === "millet.rooms") this.tellRooms();
    if (route === "millet.session") this.views?.use(this.active);
    this.tellUser();
    if (route === "millet.session" || route === "millet.outbox") void this.confirmed.fetch();
    if (route === "millet.limit" || !route.startsWith("millet.")) this.handlers.emit(route, [body, stream], stream);
  }

  private ended(link: Link, why: Failure): void {
    this.links.delete(link);
    this.calls.pump();
    if (link !== this.active) return;
    this.active = undefined;
    if (this.isReplaced) return this.stop(REPLACED);
    if (!why.reconnect) return this.stop(why);
    this.views?.use();
    // A gateway closes a connection without a login after a minute, which is no news for a login form.
    const isExpected = why.ran === "no" && (link.isLeaving || !this.user);
    if (!isExpected) this.setState("resuming", why);
    this.wake();
  }

  /** A hint from the page ends the random wait, but not the one that the gateway has asked for. */
  private async backOff(failures: number, lostAt: number, askedMs = 0): Promise<void> {
    for (const until = Date.now() + askedMs; Date.now() < until && !this.isOffline; ) {
      await this.wait(until - Date.now());
    }
    const graceMs = this.user ? this.kept.graceMs : 0;
    const ms = failures ? backoff(failures, graceMs, Date.now() - lostAt) : Math.random() * askedMs;
    if (ms && !this.isOffline) await this.wait(ms);
  }

  private wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = after(ms, resolve);
      this.wake = () => resolve(clearTimeout(timer));
    });
  }

  private stop(why: Failure): void {
    if (this.isOffline) return;
    this.active = undefined;
    // A `connect` that has failed leaves the stored session to the next one.
    if (!this.connected) this.kept.forget();
    this.calls.close(why);
    this.confirmed.stop();
    this.links.forEach((link) => link.close());
    this.tokens?.stop();
    this.unwatch();
    this.end = why;
    this.setState("offline", why);
    this.views?.close(why);
    this.settleConnect(new MilletError(why));
    this.wake();
  }

  private settleConnect(error?: MilletError): void {
    clearTimeout(this.connectTimer);
    this.handOver();
    this.connected?.(error);
    this.connected = undefined;
  }

  private setState(state: State, why?: Failure): void {
    if (state !== this.state && !this.isOffline) {
      this.state = state;
      this.handlers.emit("millet.state", [state, why && new MilletError(why)]);
    }
    this.tellUser();
  }

  private tellUser(): void {
    if (this.user !== this.toldUser) this.handlers.emit("millet.user", [(this.toldUser = this.user)]);
  }

  private tellRooms(): void {
    const rooms = JSON.stringify([...this.rooms].sort());
    if (this.user && rooms !== this.toldRooms) this.handlers.emit("millet.rooms", [this.rooms]);
    this.toldRooms = rooms;
  }

  private tellGap(stream: string): void {
    this.handlers.emit("millet.gap", [{ stream }], stream);
  }
}
