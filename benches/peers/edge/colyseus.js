// Colyseus with one room. For the work "view", its state is that of benches/src/edge/scene.rs. For "near:STILL", it is
// a field with so many entities that stand still.

import { Protocol, Room, Server, matchMaker } from "@colyseus/core";
import { Decoder, Encoder, StateView, schema, t } from "@colyseus/schema";
import { WebSocketTransport } from "@colyseus/ws-transport";
import { Field } from "./field.js";
import { HOST, serve, server, work } from "./serve.js";

const Entity = schema({ name: t.string(), x: t.uint16(), y: t.uint16() });
const Scene = schema({ entities: t.map(Entity), note: t.string() });
const Surroundings = schema({ entities: t.map(Entity).view() });
const isNear = work.startsWith("near:");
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

class Zone extends Room {
  onCreate() {
    this.autoDispose = false;
    // The patches of all views share this buffer.
    Encoder.BUFFER_SIZE = 4 << 20;
    this.state = new Surroundings();
    this.patchRate = null;
    this.note = this.add("note", "");
    this.field = new Field(Number(work.split(":")[1]), (n) => this.add(String(n), `Player-${n}`));
    // Otherwise the first client's patch would go through all these additions.
    this.broadcastPatch();
  }

  add(key, name) {
    const entity = new Entity({ name, x: 0, y: 0 });
    this.state.entities.set(key, entity);
    return entity;
  }

  onJoin(client, { user }) {
    client.view = new StateView();
    client.view.add(this.note);
    this.field.join(user, client.view);
  }

  change(line) {
    const step = Number(line);
    if (Number.isNaN(step)) this.note.name = line;
    else this.field.move(step);
    this.broadcastPatch();
  }
}

// Millet's heartbeat. With the default of 3 s, a flood can delay the answers until clients are dropped.
const transport = new WebSocketTransport({ server, pingInterval: 10_000 });
const game = new Server({ transport, greet: false, gracefullyShutdown: false });
game.define("hall", isNear ? Zone : Hall);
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

let users = 0;

/** Reserves a seat for the next user, and gives the path that takes it. */
async function seat() {
  const { sessionId } = await matchMaker.reserveSeatFor(listing, isNear ? { user: users++ } : {});
  return `/${listing.processId}/${listing.roomId}?sessionId=${sessionId}`;
}

/** The value that a client has after each of these messages. */
function decode(messages) {
  const decoder = new Decoder(isNear ? new Surroundings() : new Scene());
  const isState = (bytes) => bytes[0] === Protocol.ROOM_STATE || bytes[0] === Protocol.ROOM_STATE_PATCH;
  const apply = (bytes) => {
    decoder.decode(Buffer.from(bytes), { offset: 1 });
    return JSON.stringify(isNear ? decoder.state.entities : decoder.state);
  };
  return JSON.parse(messages).filter(isState).map(apply).join(" ");
}

const takes = { room: (text) => room.broadcast("m", { text }), view: change };
await serve(isNear ? (line) => room.change(line) : takes[work], { seat, decode });
