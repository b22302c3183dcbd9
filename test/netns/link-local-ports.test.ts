/** A reserved UDP port has a socket for each IPv6 address of the host. A link-local one ends with its link's name. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { whyNot } from "./datapath/lab.ts";

const sourceOf = (path: string) => JSON.stringify(join(import.meta.dirname, "../../src", path));

/** Runs in a network namespace of its own. Prints the answer that a client at the link-local address gets. */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { systemClock } from ${sourceOf("base/clock.ts")};
import { until } from ${sourceOf("lab/until.ts")};
import { readHostAddresses } from ${sourceOf("node/keeper/ports/host-addresses.ts")};
import { OpenFiles } from ${sourceOf("node/keeper/ports/open-files.ts")};
import { bindUDP } from ${sourceOf("node/keeper/ports/udp-port.ts")};

const link = process.argv[1];
const ip = (...words) => execFileSync("ip", words);
ip("link", "add", link, "type", "veth", "peer", "name", "peer");
for (const name of ["lo", "peer", link]) ip("link", "set", name, "up");
ip("address", "add", "fe80::9/64", "dev", link, "nodad");
// The kernel sets the link's state and adds the address' route after these commands have ended.
await until(() => ip("-6", "route", "show", "table", "local").includes("local fe80::9 "), { what: "the route" });
const find = () => readHostAddresses(false).find((one) => one.address.startsWith("fe80::9%"));
const { address } = await until(find, { what: "the address" });
await bindUDP(5353, address, { clock: systemClock, files: new OpenFiles() });

const task = createSocket("udp4").bind(5353, "127.0.0.1");
task.on("message", (data, from) => task.send(data, from.port, from.address));
await once(task, "listening");
const client = createSocket({ type: "udp6", lookup: (host, _, done) => done(null, host, 6) });
client.send("question", 5353, address);
console.log(String((await once(client, "message"))[0]));
process.exit();
`;

for (const link of ["eth0", "br_lan", "büro"]) {
  test(`a UDP port answers at the link-local address of ${link}`, { skip: whyNot() }, async () => {
    const command = ["--net", process.execPath, "--input-type=module", "-e", PROGRAM, link];
    const { stdout } = await promisify(execFile)("unshare", command, { timeout: 60_000 });
    assert.equal(stdout, "question\n");
  });
}
