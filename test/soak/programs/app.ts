/**
 * The program of the drawn services. It answers HTTP and UDP at one port, with its name and version. It also listens at a port
 * that is never published. Like a site-to-site VPN, it sends to a peer before the peer does.
 */
import { createSocket } from "node:dgram";
import { createServer } from "node:http";
import { connect, createServer as createTcpServer } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { text } from "node:stream/consumers";

export interface AppSettings {
  readonly service: string;
  readonly version: number;
  readonly port: number;
  readonly privatePort: number;
  /** The peer has a port for each node. */
  readonly peer: { readonly address: string; readonly ports: Readonly<Record<string, number>> };
}

export interface AppAnswer {
  readonly service: string;
  readonly version: number;
  /** The container's short ID. */
  readonly task: string;
  readonly node: string;
  readonly addresses: readonly string[];
}

const GREETING_MS = 1_000;
/** A connection without an answer after this time counts as dropped. */
const CONNECT_MS = 2_000;

const [settings = "", node = ""] = [process.env["SETTINGS"], process.env["NODE"]];
const { service, version, port, privatePort, peer } = JSON.parse(settings) as AppSettings;
const addresses = Object.values(networkInterfaces())
  .flatMap((ofLink) => ofLink ?? [])
  .filter(({ family, internal }) => family === "IPv4" && !internal)
  .map(({ address }) => address);
const answer = JSON.stringify({
  service,
  version,
  task: hostname(),
  node,
  addresses,
} satisfies AppAnswer);

/** With `?reach=ADDRESS`, the response is the answer of the private port there, or 502. */
const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  const address = new URLSearchParams(request.url?.split("?")[1]).get("reach");
  if (address === null) return void response.end(answer);
  const socket = connect({
    host: address,
    port: privatePort,
    signal: AbortSignal.timeout(CONNECT_MS),
  });
  text(socket).then(
    (reached) => response.writeHead(reached === "" ? 502 : 200).end(reached),
    () => response.writeHead(502).end(),
  );
});
server.listen(port);
createTcpServer((socket) => socket.on("error", () => {}).end(answer)).listen(privatePort);

const datagrams = createSocket("udp4");
datagrams.on("message", (_question, from) => datagrams.send(answer, from.port, from.address));
datagrams.on("error", () => {}); // a network may be unreachable for a moment
datagrams.bind(port, greet);
setInterval(greet, GREETING_MS);
process.once("SIGTERM", () => process.exit(0));

function greet(): void {
  datagrams.send("", peer.ports[node], peer.address);
}
