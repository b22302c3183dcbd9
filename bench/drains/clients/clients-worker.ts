/**
 * A program that runs all clients of a protocol. Its argument is the target as JSON. It prints "ready" when each connection
 * has had an answer. After SIGTERM it prints the counts as JSON, and ends.
 */
import type { Protocol } from "../rows.ts";
import { Tally } from "../tally.ts";
import type { Client, Target } from "./client.ts";
import { fetchClient, grpcClient, webSocketClient } from "./libraries.ts";
import { curlClient, h2loadClient, requestsClient } from "./programs.ts";

const HTTP1 = { curl: curlClient, requests: requestsClient, fetch: fetchClient };
const CLIENTS: Readonly<Record<Protocol, Readonly<Record<string, Client>>>> = {
  "HTTP/1.1": HTTP1,
  HTTPS: HTTP1,
  "HTTP/2": { curl: curlClient, h2load: h2loadClient },
  gRPC: { "grpc-js": grpcClient },
  WebSockets: { WebSocket: webSocketClient },
};
/** The clients of a protocol share them evenly. */
const CONNECTIONS = 12;

const target = JSON.parse(process.argv[2] ?? "") as Target;
const clients = Object.entries(CLIENTS[target.protocol]);
const tally = new Tally(CONNECTIONS);

function count(client: string, connection: number, loss?: string): void {
  const wasReady = tally.isReady;
  tally.add(client, connection, loss);
  if (tally.isReady && !wasReady) console.log("ready");
  if (!tally.isFinished) return;
  console.log(JSON.stringify(tally.counts));
  process.exit();
}

process.on("SIGTERM", () => tally.finish());
await Promise.all(
  clients.map(([name, client]) =>
    client(target, CONNECTIONS / clients.length, (...request) => count(name, ...request)),
  ),
);
