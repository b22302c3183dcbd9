/**
 * A WebSocket server that echoes. It stops gracefully with a close frame after each connection's next echo. At any other
 * time the frame could cross a message, which would get no echo.
 */
import { WebSocketServer } from "ws";
import { afterWork, onStop, PORT } from "./task.ts";

/** RFC 6455 §7.4.1. */
const GOING_AWAY = 1001;

const server = new WebSocketServer({ port: PORT });
let isStopping = false;

server.on("connection", (socket) => {
  socket.on("message", (message: Buffer) =>
    afterWork(() => {
      socket.send(message.toString());
      if (isStopping) socket.close(GOING_AWAY);
    }),
  );
});
onStop((done) => {
  isStopping = true;
  server.close(done);
});
