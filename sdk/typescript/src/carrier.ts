// One connection that carries channels: its handshake, its token, and noticing that it is dead.

import { openSocket } from "./firefox.js";
import { Reader, Type, data, json, packet, request, utf8 } from "./wire.js";

/** Settings of `channels`. */
export interface ChannelOptions {
  /** A token with the claim `millet_channels`. A function is asked again before the token expires. */
  token: string | (() => string | Promise<string>);
  /** A class with the interface of browsers' WebSocket. Default: the global one. */
  WebSocket?: new (url: string) => unknown;
  /** Milliseconds of silence after which a ping is sent, which gets twice as long. Default: 2,000. */
  patience?: number;
  /** The server's version, for gateways that require one. */
  version?: string;
  /** Gets the failures of renewals. Default: `console.error`. */
  onError?: (error: unknown) => void;
}

/** The handlers that a client sets on a WebSocket. */
export interface Listener {
  onopen?(): void;
  onmessage?(event: { data: ArrayBuffer }): void;
  onerror?(event: { message: string }): void;
  onclose?(): void;
}

/** A notify and a push with the route of channels. */
const [OUT, IN] = ["\x02", "\x06"].map((flag) => utf8(`${flag}\x0emillet.channel`));
/** Well within a packet. */
const PART_BYTES = 32 * 1024;
/** Silent ticks until a ping, and until the end. */
const [PING_TICKS, DEAD_TICKS] = [2, 4];
/** Between two tries to renew the token, at least. */
const RENEW_MS = 5000;

export class Carrier {
  /** New channels need another connection. */
  isRetired = false;

  private readonly socket: WebSocket;
  private readonly reader = new Reader();
  private readonly channels = new Map<number, Listener>();
  private readonly timer: ReturnType<typeof setInterval>;
  private readonly ready: Promise<void>;
  private admit!: () => void;
  private state: "opening" | "open" | "ended" = "opening";
  private last = 0;
  private silence = 0;
  private renewAt = Infinity;

  constructor(
    url: string,
    private readonly options: ChannelOptions,
  ) {
    const socket = (this.socket = openSocket(url, options.WebSocket));
    this.ready = new Promise((resolve) => (this.admit = resolve));
    this.timer = setInterval(() => this.tick(), options.patience ?? 2000);
    const hello = JSON.stringify({ sys: { millet: { version: 1 } }, user: { version: options.version } });
    socket.binaryType = "arraybuffer";
    socket.onopen = () => this.write(packet(Type.Handshake, utf8(hello)));
    socket.onclose = () => this.end("its shared connection was closed");
    socket.onerror = (event) => this.end((event as ErrorEvent).message);
    socket.onmessage = (message) => {
      this.silence = 0;
      try {
        for (const [type, body] of this.reader.packets(message.data)) this.take(type, body);
      } catch (error) {
        this.end(`${error}`);
      }
    };
  }

  /** Returns the channel's number. The gateway needs them in rising order, and a client sends as soon as it is open. */
  open(listener: Listener): number {
    const number = ++this.last;
    this.isRetired ||= number === 0xffffffff;
    this.channels.set(number, listener);
    void this.ready.then(() => this.channels.get(number)?.onopen?.());
    return number;
  }

  send(number: number, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; at += PART_BYTES) this.part(number, bytes.subarray(at, at + PART_BYTES));
  }

  close(number: number): void {
    if (!this.channels.delete(number)) return;
    // Behind the openings of lower numbers.
    void this.ready.then(() => this.part(number, []));
    if (!this.channels.size) this.end("");
  }

  private take(type: Type, bytes: Uint8Array): void {
    if (type === Type.Heartbeat && bytes[0] === 1) this.write(packet(Type.Heartbeat));
    if (type === Type.Farewell || (type === Type.Handshake && json(bytes).code !== 200)) return this.refuse(bytes);
    if (type === Type.Handshake) {
      this.write(packet(Type.Acknowledgement));
      void this.showToken();
    }
    if (type !== Type.Data) return;
    if (IN.every((byte, at) => bytes[at] === byte)) {
      const channel = this.channels.get(new DataView(bytes.buffer, bytes.byteOffset).getUint32(IN.length));
      const part = bytes.slice(IN.length + 4);
      return part.length ? channel?.onmessage?.({ data: part.buffer }) : channel?.onclose?.();
    }
    const message = data(bytes);
    if ("route" in message) return void (this.isRetired ||= message.route === "millet.move");
    if (message.isError) return this.fail(message.body.message);
    if (typeof this.options.token === "function") this.renewAt = Date.now() + message.body.expires_in_ms / 2;
    if (this.state === "opening") this.state = "open";
    this.admit();
  }

  private async showToken(): Promise<void> {
    const given = this.options.token;
    try {
      const token = typeof given === "string" ? given : await given();
      this.write(request(1, utf8("millet.channels"), utf8(JSON.stringify({ token }))));
    } catch (error) {
      this.fail(error);
    }
  }

  /** After a renewal has failed, the former token still counts. */
  private fail(why: unknown): void {
    const message = `millet.channels: ${why}`;
    if (this.state === "open") (this.options.onError ?? console.error)(new Error(message));
    else this.end(message);
  }

  /** A farewell says that open requests have not run. That is only true of channels that have sent nothing yet. */
  private refuse(farewell: Uint8Array): void {
    this.isRetired = true;
    if (this.state === "opening") {
      for (const channel of [...this.channels.values()]) channel.onmessage?.({ data: packet(Type.Farewell, farewell) });
    }
    this.end(json(farewell).message);
  }

  private tick(): void {
    if (++this.silence === DEAD_TICKS) return this.end("its shared connection does not answer");
    if (this.state !== "open") return;
    if (this.silence === PING_TICKS) this.write(packet(Type.Heartbeat, [1]));
    if (Date.now() < this.renewAt) return;
    this.renewAt = Date.now() + RENEW_MS;
    void this.showToken();
  }

  private part(number: number, bytes: ArrayLike<number>): void {
    this.write(packet(Type.Data, OUT, [number >> 24, number >> 16, number >> 8, number], bytes));
  }

  private write(bytes: ArrayBuffer): void {
    try {
      if (this.state !== "ended") this.socket.send(bytes);
    } catch (error) {
      this.end(`${error}`);
    }
  }

  private end(message: string): void {
    if (this.state === "ended") return;
    [this.state, this.isRetired] = ["ended", true];
    clearInterval(this.timer);
    this.socket.close();
    for (const channel of [...this.channels.values()]) channel.onerror?.({ message });
  }
}
