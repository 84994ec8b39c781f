// Avoids the delay that Firefox adds to a WebSocket whose address has failed (RFC 6455, section 7.2.3).
//
// The delay grows by half with each failure, and soon outlasts the grace period. Firefox keeps it by host, port and
// path, and a gateway takes any path. So a try within the delay gets a path of its own. The address itself is still
// tried whenever its delay is over, for proxies that pass only that path.

/** Upper bounds of Firefox's first and longest delay. It forgets a failure a minute after the delay. */
const FIRST_DELAY_MS = 600;
const LONGEST_DELAY_MS = 60_000;
const MEMORY_MS = 60_000;

/** By address: the present delay, and when it is over. */
const delays = new Map<string, { ms: number; until: number }>();

/** Opens a socket of this class, or else of the global one. */
export function openSocket(url: string, type: new (url: string) => unknown = WebSocket): WebSocket {
  const now = Date.now();
  delays.forEach(({ until }, known) => now > until + MEMORY_MS && delays.delete(known));
  // Other classes, such as those of channels and WebTransport, go by the address that the application has given.
  const isFirefoxs =
    typeof navigator === "object" &&
    /Firefox\//.test(navigator.userAgent) &&
    (type === WebSocket || type.prototype instanceof WebSocket);
  if (!isFirefoxs) return new type(url) as WebSocket;
  if (now < (delays.get(url)?.until ?? 0)) return new type(url.replace(/\/?(\?|$)/, `/retry-${now}$1`)) as WebSocket;
  const socket = new type(url) as WebSocket;
  const failed = () => {
    const ms = Math.min(1.5 * (delays.get(url)?.ms ?? 0) || FIRST_DELAY_MS, LONGEST_DELAY_MS);
    delays.set(url, { ms, until: Date.now() + ms });
  };
  socket.addEventListener("error", failed);
  socket.addEventListener("open", () => {
    socket.removeEventListener("error", failed);
    delays.delete(url);
  });
  return socket;
}
