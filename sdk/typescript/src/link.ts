// One connection: handshake, heartbeats, answers by id, and noticing that it is dead.

import type { Options } from "./api.js";
import type { Failure } from "./error.js";
import { after } from "./host.js";
import type { Welcome } from "./session.js";
import { Reader, Type, data, json, packet, request, utf8 } from "./wire.js";

/**
 * A tick is half the patience. Waits are counted in ticks, not by the clock: a page that stood still has not read its
 * socket, and must not blame the gateway for that.
 */
const PING_TICKS = 4;
/** A later try gets up to three times as many, for slow networks. */
const HANDSHAKE_TICKS = 5;
/** A gateway drops a client that is silent for two heartbeats. The rest is for the way there. */
const SILENT_HEARTBEATS = 1.5;
const OFFERS = { version: 1, pieces: true, repeats: true, confirmed: true, binary: true, datagrams: true };

/** Called once: with the answer, or with the link's `end`. */
export type Answer = (failure: Failure | undefined, result?: any) => void;

export interface Listener {
  position(stream: string, id: string, offset: number, gap?: "gap"): void;
  push(route: string, body: any, stream: string): void;
  view(bytes: Uint8Array): void;
  /** Time has passed. Also called for heartbeats, since a hidden tab's timers hardly run. */
  tick(): void;
  ended(why: Failure): void;
}

/** A WebSocket, or a class like it. That of `@millet/client/webtransport` also stands between link and listener. */
export interface Socket extends WebSocket {
  intercept?(link: Link, listener: Listener): Listener;
}

export class Link {
  /** Settles with the handshake. */
  readonly ready: Promise<void>;
  secret = "";
  /** Its gateway takes binary calls. */
  binary?: boolean;
  /** A silence that is `patience` longer causes a ping. */
  heartbeatMs = 0;
  /** What its gateway has said at the login. */
  welcome?: Welcome;
  /** The gateway has asked for a move. */
  isLeaving = false;
  /** Why it has ended. Its `ran` holds for the requests without an answer. */
  end?: Failure;

  private readonly asked = new Map<number, { at: number; answer: Answer }>();
  private readonly timer: ReturnType<typeof setInterval>;
  private readonly reader = new Reader();
  private handshake!: Answer;
  private lastId = 0;
  private stream = "";
  private heardAt = Date.now();
  private sentAt = 0;
  /** After a longer silence of this side, the gateway may have dropped the connection. */
  private silenceMs = Infinity;
  private isInDoubt = false;
  private tickedAt = Date.now();
  /** Until a sign of life must have come; 0 if none is awaited. */
  private ticksLeft: number;

  constructor(
    readonly url: string,
    readonly socket: Socket,
    private readonly patience: number,
    failures: number,
    private readonly listener: Listener,
    private readonly options: Options,
  ) {
    this.ready = new Promise((resolve, reject) => (this.handshake = (why) => (why ? reject(why) : resolve())));
    this.ticksLeft = HANDSHAKE_TICKS * Math.min(1 + failures, 3);
    this.timer = setInterval(() => this.tick(), patience / 2);
    if (socket.intercept) this.listener = socket.intercept(this, listener);
    socket.binaryType = "arraybuffer";
    const hello = { sys: { millet: { ...OFFERS, lz4: !!options.lz4 } }, user: { version: options.version } };
    socket.onopen = () => this.send(packet(Type.Handshake, utf8(JSON.stringify(hello))));
    socket.onmessage = (message) => this.read(message.data);
    socket.onclose = () => this.close();
    socket.onerror = (event) => {
      // Browsers do not tell a page why.
      const guess = this.secret ? "network error" : "no gateway is there";
      this.close(`has failed: ${(event as ErrorEvent)?.message || guess}`);
    };
  }

  request(route: Uint8Array, body: Uint8Array, answer: Answer, requestId?: Uint8Array, flag?: number): void {
    if (this.end) return answer(this.end);
    this.lastId = (this.lastId % 0x0fffffff) + 1;
    this.asked.set(this.lastId, { at: Date.now(), answer });
    this.send(request(this.lastId, route, body, requestId, flag));
  }

  /** Calls a route of the gateway. `take` runs before the next packet is read; a promise's reaction would not. */
  ask(route: string, args: object, take?: (result: any) => void): Promise<void> {
    return new Promise((resolve, reject) =>
      this.request(utf8(route), utf8(JSON.stringify(args)), (why, result) =>
        why ? reject(why) : resolve(take?.(result)),
      ),
    );
  }

  /** Ends the link unless the gateway shows soon that it is there. */
  ping(): void {
    if (this.ticksLeft || this.end) return;
    this.ticksLeft = PING_TICKS;
    this.send(packet(Type.Heartbeat, [1]));
  }

  /**
   * Whether the gateway may have dropped the connection for this side's silence, until it has answered a ping. A request
   * that was sent meanwhile would end with an unknown outcome.
   */
  checkDoubt(): boolean {
    if (Date.now() - this.sentAt > this.silenceMs) this.send(packet(Type.Heartbeat));
    return this.isInDoubt;
  }

  /** Ends the session. Resolves after the last answers and the farewell, or after `ms`. */
  logOut(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = after(ms, () => this.close());
      this.listener.ended = () => resolve(clearTimeout(timer));
      this.request(utf8("millet.logout"), utf8("{}"), () => {});
    });
  }

  close(how = "was closed"): void {
    const message = `the connection to ${this.url} ${how}`;
    this.finish({ error: "disconnected", message, ran: "unknown", reconnect: true });
  }

  send(bytes: ArrayBuffer): void {
    const wasSilent = Date.now() - this.sentAt > this.silenceMs;
    this.isInDoubt ||= wasSilent;
    this.sentAt = Date.now();
    try {
      this.socket.send(bytes);
    } catch (error) {
      this.close(`has failed: ${error}`);
    }
    if (wasSilent) this.ping();
  }

  private read(message: ArrayBuffer, reader = this.reader): void {
    this.heardAt = Date.now();
    try {
      for (const [type, body] of reader.packets(message)) if (!this.end) this.take(type, body);
    } catch (error) {
      this.close(`cannot be read: ${error}`);
    }
    if (!this.secret || this.end) return;
    this.ticksLeft = 0;
    // On a slow line, the gateway's question for a sign of life is behind all that it has sent.
    if (this.heardAt - this.sentAt > this.heartbeatMs) this.send(packet(Type.Heartbeat));
  }

  private take(type: Type, bytes: Uint8Array): void {
    switch (type) {
      case Type.Handshake: {
        const answer = json(bytes);
        if (answer.code !== 200) return this.finish(answer);
        this.secret = answer.sys.millet.secret;
        this.binary = answer.sys.millet.binary;
        this.heartbeatMs = answer.sys.heartbeat * 1000;
        this.silenceMs = SILENT_HEARTBEATS * this.heartbeatMs;
        this.send(packet(Type.Acknowledgement));
        return this.handshake(undefined);
      }
      case Type.Heartbeat:
        if (bytes[0] === 1) this.send(packet(Type.Heartbeat));
        // Only this answers a ping. Other packets may have waited in the socket since before the silence.
        else this.isInDoubt = false;
        return this.listener.tick();
      case Type.Data: {
        const message = data(bytes);
        if ("route" in message) return this.listener.push(message.route, message.body, this.stream);
        const asked = this.asked.get(message.id);
        this.asked.delete(message.id);
        return asked?.answer(message.isError ? message.body : undefined, message.body);
      }
      case Type.Block:
        return this.read(this.options.lz4!(bytes), new Reader());
      case Type.View:
        return this.listener.view(bytes);
      case Type.Farewell:
        return this.finish({ ...json(bytes), ran: "no" });
      case Type.Position: {
        const [stream, id, offset, gap] = json(bytes);
        this.stream = stream;
        return this.listener.position(stream, id, offset, gap);
      }
    }
  }

  private tick(): void {
    if (this.ticksLeft && !--this.ticksLeft) return this.close("does not answer");
    const now = Date.now();
    const [oldest] = this.asked.values();
    const isOverdue = oldest && now - Math.max(oldest.at, this.heardAt) >= this.patience;
    const hasSlept = Math.abs(now - this.tickedAt) > 2 * this.patience;
    this.tickedAt = now;
    if (isOverdue || hasSlept || this.isInDoubt || now - this.heardAt > this.heartbeatMs + this.patience) this.ping();
    this.listener.tick();
  }

  private finish(why: Failure): void {
    if (this.end) return;
    this.end = why;
    clearInterval(this.timer);
    this.socket.close();
    this.handshake(why);
    for (const { answer } of this.asked.values()) answer(why);
    this.asked.clear();
    this.listener.ended(why);
  }
}
