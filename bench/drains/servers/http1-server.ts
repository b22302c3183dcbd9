/** A server for HTTP/1.1 and HTTPS. It stops gracefully with `Connection: close` in each further answer. */
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { setDefaultHighWaterMark } from "node:stream";
import { afterWork, MOUNT, onStop, PORT } from "./task.ts";

const pem = (name: string) => readFileSync(`${MOUNT}/${name}.pem`);
const body = "ok".padEnd(1_000 * Number(process.argv[4] ?? 0));
// Node.js 26 fails with HPE_PAUSED if a request arrives over TLS while an answer above this size is being written.
setDefaultHighWaterMark(false, 2 ** 20);
const server: http.Server =
  process.argv[2] === "HTTPS"
    ? https.createServer({ key: pem("key"), cert: pem("certificate") })
    : http.createServer();

server.on("request", (request, response) => {
  const answer = () => {
    if (!server.listening) response.setHeader("Connection", "close");
    response.end(body);
  };
  request.resume().on("end", () => afterWork(answer));
});
server.listen(PORT);
// The HTTP server's own close() would end idle connections at once. Here its keep-alive timeout ends them.
onStop((done) => net.Server.prototype.close.call(server, done));
