// Colyseus with one room. It has a state only for the work "view", the same as benches/src/edge/scene.rs.

import { Protocol, Room, Server, matchMaker } from "@colyseus/core";
import { Decoder, schema } from "@colyseus/schema";
import { WebSocketTransport } from "@colyseus/ws-transport";
import { HOST, serve, server, work } from "./serve.js";

const Entity = schema({ name: "string", x: "uint16", y: "uint16" });
const Scene = schema({ entities: { map: Entity }, note: "string" });
const entities = Array.from({ length: 100 }, (_, n) => new Entity({ name: `Player-${n}`, x: 0, y: 0 }));

class Hall extends Room {
  onCreate() {
    this.autoDispose = false;
    if (work !== "view") return;
    this.state = new Scene({ note: "" });
    entities.forEach((entity, n) => this.state.entities.set(`e${String(n).padStart(2, "0")}`, entity));
    // Each step of the feed makes one patch.
    this.patchRate = null;
  }
}

// Millet's heartbeat. With the default of 3 s, a flood can delay the answers until clients are dropped.
const transport = new WebSocketTransport({ server, pingInterval: 10_000 });
const game = new Server({ transport, greet: false, gracefullyShutdown: false });
game.define("hall", Hall);
await game.listen(0, HOST);
const listing = await matchMaker.createRoom("hall", {});
const room = matchMaker.getLocalRoomById(listing.roomId);

function change(line) {
  const step = Number(line);
  if (Number.isNaN(step)) room.state.note = line;
  else {
    entities.forEach((entity, n) => {
      entity.x = (n * 19 + step * 3) % 1920;
      entity.y = (n * 37 + step * 2) % 1080;
    });
  }
  room.broadcastPatch();
}

/** Reserves a seat, and gives the path that takes it. */
async function seat() {
  const { sessionId } = await matchMaker.reserveSeatFor(listing, {});
  return `/${listing.processId}/${listing.roomId}?sessionId=${sessionId}`;
}

/** The state that a client has after these messages. */
function decode(messages) {
  const decoder = new Decoder(new Scene());
  for (const bytes of JSON.parse(messages)) {
    const isState = bytes[0] === Protocol.ROOM_STATE || bytes[0] === Protocol.ROOM_STATE_PATCH;
    if (isState) decoder.decode(Buffer.from(bytes), { offset: 1 });
  }
  return JSON.stringify(decoder.state);
}

await serve(work === "view" ? change : (text) => room.broadcast("m", { text }), { seat, decode });
