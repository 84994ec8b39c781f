// Socket.IO with one room, over WebSocket only.

import { once } from "node:events";
import { Server } from "socket.io";
import { HOST, serve, server } from "./serve.js";

const io = new Server(server, { transports: ["websocket"], serveClient: false });
// Its manual advises this to save memory.
io.engine.on("connection", (raw) => (raw.request = null));
io.on("connection", (socket) => socket.join("room"));
await once(server.listen(0, HOST), "listening");
await serve((text) => io.to("room").emit("m", { text }));
