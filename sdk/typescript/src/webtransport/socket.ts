// A socket that looks like a WebSocket to the client: it asks the gateway for WebTransport, and falls back.

import type { Listener as Handlers } from "../carrier.js";
import { openSocket } from "../firefox.js";
import { after, gatewaysUrl } from "../host.js";
import type { Link, Listener } from "../link.js";
import type { WebTransportOptions } from "../webtransport.js";
import { Merger } from "./merger.js";
import { type Offer, Quic, SILENT } from "./quic.js";

/** After WebTransport has stayed silent or refused the origin, an address gets WebSocket at once for this long. */
const BLOCKED_MS = 60_000;
/** A killed gateway sends no reset over UDP, so the link pings early. */
const HEARTBEAT_MS = 1000;

/** By address: when and why WebTransport was of no use. */
export type Blocked = Map<string, { at: number; why: string }>;

/** The link's WebTransport session, if it has one. */
export function quicOf(link: Link): Quic | undefined {
  return (link.socket as { quic?: Quic }).quic;
}

export class FallbackSocket implements Handlers {
  onopen?: Handlers["onopen"];
  onmessage?: Handlers["onmessage"];
  onerror?: Handlers["onerror"];
  onclose?: Handlers["onclose"];
  quic?: Quic;

  private webSocket?: WebSocket;
  private merger?: Merger;
  private timer?: ReturnType<typeof setTimeout>;
  private discovery?: AbortController;
  private state: "dialing" | "settled" | "closed" = "dialing";

  constructor(
    private readonly url: string,
    private readonly options: WebTransportOptions,
    private readonly blocked: Blocked,
  ) {
    for (const [key, { at }] of blocked) if (Math.abs(Date.now() - at) > BLOCKED_MS) blocked.delete(key);
    // What these throw reaches the client as `bad_options`.
    if (typeof WebTransport !== "function") this.useWebSocket("there is no WebTransport API here");
    else if (!/^wss?:$/.test(new URL(url).protocol)) this.useWebSocket("the address is not ws:// or wss://");
    else if (blocked.has(url)) this.useWebSocket(`within the last minute: ${blocked.get(url)?.why}`);
    else this.dial().catch((error) => this.fallBack(`${error}`));
  }

  intercept(link: Link, listener: Listener): Listener {
    link.ready.then(
      () => this.quic && (link.heartbeatMs = HEARTBEAT_MS),
      () => {},
    );
    return (this.merger = new Merger(link, listener, () => this.quic?.flush()));
  }

  send(bytes: ArrayBuffer): void {
    (this.quic ?? this.webSocket)?.send(bytes);
  }

  close(): void {
    // The client's next try must not fail in the same way.
    this.block(this.state === "dialing" ? SILENT : this.quic?.doubt);
    this.state = "closed";
    this.endQuic();
    this.webSocket?.close();
  }

  private async dial(): Promise<void> {
    const { wait = 2000 } = this.options;
    this.timer = after(wait, () => {
      this.block(this.quic?.doubt);
      this.fallBack(`${this.quic ? "WebTransport" : "GET /gateways"} has not answered in ${wait} ms`);
    });
    this.discovery = new AbortController();
    const answer = await fetch(gatewaysUrl(this.url), { signal: this.discovery.signal });
    const offer: Offer | undefined = answer.ok ? (await answer.json()).webtransport : undefined;
    if (!offer) throw "the gateway offers no WebTransport";
    if (this.state !== "dialing") return;
    const quic = (this.quic = new Quic(this.url, offer));
    await quic.open();
    if (this.state !== "dialing") return;
    this.state = "settled";
    clearTimeout(this.timer);
    const ended = quic.read(
      (bytes) => this.onmessage?.({ data: bytes.slice().buffer }),
      (datagram) => this.merger?.datagram(datagram),
    );
    ended.then(
      () => this.onclose?.(),
      (error) => this.onerror?.({ message: `${error}` }),
    );
    this.onopen?.();
  }

  private block(why?: string): void {
    if (why) this.blocked.set(this.url, { at: Date.now(), why });
  }

  private fallBack(why: string): void {
    if (this.state !== "dialing") return;
    this.endQuic();
    try {
      this.useWebSocket(why);
    } catch (error) {
      this.onerror?.({ message: `${error}` });
    }
  }

  private useWebSocket(why: string): void {
    this.state = "settled";
    const socket = (this.webSocket = openSocket(this.url, this.options.WebSocket));
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      Promise.resolve(why).then(this.options.onFallback).catch(console.error);
      this.onopen?.();
    };
    socket.onmessage = (message) => this.onmessage?.(message);
    socket.onerror = (event) => this.onerror?.(event as ErrorEvent);
    socket.onclose = () => this.onclose?.();
  }

  private endQuic(): void {
    clearTimeout(this.timer);
    this.discovery?.abort();
    this.quic?.close();
    this.quic = undefined;
  }
}
