/** Two Node.js servers of server-sent events, which end at once on SIGTERM. Each has a client with an endless stream. */
import assert from "node:assert/strict";
import { addressesOf, Dialogue } from "../clients/dialogue.ts";
import { imageOf, type Program } from "../program.ts";

const REPLICAS = 2;
const SERVER = String.raw`
process.on("SIGTERM", () => process.exit());
require("node:http").createServer((request, response) => {
  response.writeHead(200, { "content-type": "text/event-stream" });
  const timer = setInterval(() => response.write("data: " + Date.now() + "\n\n"), 400);
  response.on("close", () => clearInterval(timer));
}).listen(80);
`;
const REQUEST = "GET / HTTP/1.1\r\nHost: events\r\nAccept: text/event-stream\r\n\r\n";

export const events: Program = {
  name: "events",
  image: imageOf("exec node /server.js", { node: true, files: { "/server.js": SERVER } }),
  stack: `
services:
  events:
    image: events
    environment: [VERSION=$VERSION]
    stop_grace_period: 30s
    deploy:
      replicas: ${REPLICAS}
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname!=n2], max_replicas_per_node: 1 }
`,
  client() {
    const streams = new Map<string, Dialogue>();
    const nextEvent = (address: string) => {
      const stream = streams.get(address) ?? Dialogue.withPort(address, 80, REQUEST);
      streams.set(address, stream);
      return stream.ask("", /^data: /);
    };
    return {
      use: async () => Promise.any((await addressesOf("events")).map(nextEvent)),
      async check() {
        const { length } = await Promise.all((await addressesOf("events")).map(nextEvent));
        assert.equal(length, REPLICAS, `${length} servers send events`);
        return {};
      },
    };
  },
};
