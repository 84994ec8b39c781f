// `@millet/client/channels`: many clients on one connection, for game servers. docs/clients/game-servers.md is the manual.

import { Carrier, type ChannelOptions, type Listener } from "./carrier.js";

export type { ChannelOptions };

/**
 * A class for the option `WebSocket` of `connect`. All clients that get it share one connection to each address. That
 * connection opens with its first client and closes with its last.
 */
export function channels(options: ChannelOptions): new (url: string) => unknown {
  const carriers = new Map<string, Carrier>();
  return class Channel implements Listener {
    onopen?: Listener["onopen"];
    private readonly carrier: Carrier;
    private readonly number: number;

    constructor(url: string) {
      for (const [key, old] of carriers) if (old.isRetired) carriers.delete(key);
      this.carrier = carriers.get(url) ?? new Carrier(url, options);
      carriers.set(url, this.carrier);
      this.number = this.carrier.open(this);
    }

    send(bytes: ArrayBuffer): void {
      this.carrier.send(this.number, new Uint8Array(bytes));
    }

    close(): void {
      this.carrier.close(this.number);
    }
  };
}
