/** A server for HTTP/2 over TLS. It stops gracefully with GOAWAY, which close() sends. */
import { readFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { afterWork, MOUNT, onStop, PORT } from "./task.ts";

const pem = (name: string) => readFileSync(`${MOUNT}/${name}.pem`);
const server = createSecureServer({ key: pem("key"), cert: pem("certificate") });

server.on("request", (request, response) => {
  request.resume().on("end", () => afterWork(() => response.end("ok")));
});
server.listen(PORT);
onStop((done) => server.close(done));
