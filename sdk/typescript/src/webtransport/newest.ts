// Calls of which only the newest counts, over either transport and between two connections.

import type { Client } from "../api.js";
import { encode } from "../calls.js";
import type { Driver } from "../driver.js";
import type { Link } from "../link.js";
import { Type, joined, packet } from "../wire.js";
import { quicOf } from "./socket.js";

const NOTIFY = 0x02;

/** For each client, the series that have a request open, with the newest value that waits behind it. */
const waiting = new WeakMap<object, Map<string, object | undefined>>();

/**
 * Calls a route without an answer, as a datagram if the connection has them. A later value with the same route and `key`
 * may replace this one. Errors go to the option `onError`. An offline client sends nothing.
 */
export function sendNewest(client: Client<unknown>, route: string, args: object = {}, key: string | number = ""): void {
  const { active: link, state, report } = client as Driver;
  if (state === "offline") return;
  const series = JSON.stringify([route, `${key}`]);
  const open = waiting.get(client) ?? new Map<string, object | undefined>();
  if (open.has(series)) return void open.set(series, args);
  const notify = link && !link.isLeaving && !link.checkDoubt() && encodeNotify(link, route, args);
  if (notify) {
    const quic = quicOf(link);
    return quic ? quic.sendNewest(series, notify) : link.send(packet(Type.Data, notify));
  }
  // A request waits for the next connection, survives a move, and says what is wrong with its arguments.
  waiting.set(client, open.set(series, undefined));
  const ended = client.request(route, args, { repeat: false }).catch(report);
  void ended.then(() => {
    const next = open.get(series);
    open.delete(series);
    if (next) sendNewest(client, route, next, key);
  });
}

/** Undefined if the link cannot take these arguments. */
function encodeNotify(link: Link, name: string, args: object): Uint8Array | undefined {
  try {
    const { flag, route, body } = encode(name, args);
    return flag && !link.binary ? undefined : joined([[NOTIFY | flag, route.length], route, body]);
  } catch {
    return undefined;
  }
}
