/**
 * Listens at 127.0.0.53:53 like systemd-resolved, over TCP and UDP. When the file of the first argument exists, it asks
 * itself over both, prints the answers and ends.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect, createServer } from "node:net";
import { until } from "../../../src/lab/until.ts";

const [ADDRESS, PORT] = ["127.0.0.53", 53];
const [file = ""] = process.argv.slice(2);

const udp = createSocket("udp4", (_question, from) => udp.send("stub", from.port, from.address));
await once(udp.bind(PORT, ADDRESS), "listening");
await once(createServer((socket) => socket.end("stub")).listen(PORT, ADDRESS), "listening");
await until(async () => existsSync(file), { what: file, timeoutMs: 120_000 });

const signal = AbortSignal.timeout(20_000);
const client = createSocket("udp4");
client.send("question", PORT, ADDRESS);
const [overUDP] = await once(client, "message", { signal });
const [overTCP] = await once(connect(PORT, ADDRESS), "data", { signal });
console.log(`${overUDP} ${overTCP}`);
process.exit(0);
