// Learns the names of events from the connection, because the SDK delivers only those that have a handler.
// docs/clients/protocol.md describes the packets.

const HEAD_BYTES = 4;
const DATA = 4;
const PUSH = 0x06;
const BINARY = 0x80;

/**
 * A class for the SDK's option `WebSocket`. `hear` gets the name of each event before the SDK delivers it.
 * @param {(name: string) => void} hear
 */
export const overhearing = (hear) =>
  class extends WebSocket {
    /** The start of a packet that the gateway has cut into several messages. */
    #rest = new Uint8Array();

    /** @param {string} url */
    constructor(url) {
      super(url);
      this.addEventListener("message", ({ data }) => this.#read(new Uint8Array(data)));
    }

    /** @param {Uint8Array} message */
    #read(message) {
      let bytes = new Uint8Array(this.#rest.length + message.length);
      bytes.set(this.#rest);
      bytes.set(message, this.#rest.length);
      while (bytes.length >= HEAD_BYTES) {
        const end = HEAD_BYTES + ((bytes[1] << 16) | (bytes[2] << 8) | bytes[3]);
        if (bytes.length < end) break;
        const body = bytes.subarray(HEAD_BYTES, end);
        if (bytes[0] === DATA && (body[0] & ~BINARY) === PUSH) {
          const name = new TextDecoder().decode(body.subarray(2, 2 + body[1]));
          if (!name.startsWith("millet.")) hear(name);
        }
        bytes = bytes.subarray(end);
      }
      this.#rest = bytes;
    }
  };
