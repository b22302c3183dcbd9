/** Changes of a host's links, addresses, routes and neighbours through netlink and with `ip` and `bridge`. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { whyNot } from "./datapath/lab.ts";

const sourceOf = (path: string) =>
  JSON.stringify(new URL(`../../src/${path}`, import.meta.url).pathname);

/** Runs the same batches both ways, each in a namespace of its own, and prints the resulting state. */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { silentLogger } from ${sourceOf("base/logger.ts")};
import { LazyMap } from ${sourceOf("base/data/lazy-map.ts")};
import { listHost } from ${sourceOf("kernel/routes/host-listing.ts")};
import { inProcess } from ${sourceOf("kernel/routes/in-process.ts")};
import { decodeNetwork } from ${sourceOf("node/datapath/apply/read-network.ts")};
import { decodeLinks } from ${sourceOf("node/datapath/overlay/read-links.ts")};
import { runTool } from ${sourceOf("kernel/system/run.ts")};
const tools = [];
const counting = (tool, args, input) => { tools.push([tool, ...args].join(" ")); return runTool(tool, args, input); };
const run = process.env.BY_TOOLS ? counting : inProcess(silentLogger, counting);
const batch = (tool, lines) => execFileSync(tool, ["-batch", "-"], { input: lines.join("\\n"), stdio: "pipe" });
batch("ip", [
  "link set lo up",
  "link add eth0 address 02:00:00:00:00:01 type veth peer name far0", "link set far0 address 02:00:00:00:00:02 up",
  "link add weft0 address 02:42:0a:ff:00:01 type vxlan id 4096 dstport 4789 local 192.168.99.100 nolearning ttl 64",
  "link add wva1 type veth peer name wca1",
  "link add wb1 type bridge", "link set wb1 address 02:00:00:00:00:03 up", "link add wob1 type veth peer name wcb1", "link set wob1 master wb1 up",
  "link add gone0 type veth peer name gone1",
]);
const answers = [];
const change = async (tool, lines, ...flags) => {
  const { status, stderr } = await run(tool, [...flags, "-batch", "-"], lines.join("\\n") + "\\n");
  answers.push([status === 0, stderr.split("\\n").filter((line) => line !== "" && !line.startsWith("Command")).length]);
};
await change("ip", [
  "link set eth0 up", "link set weft0 up", "link set wva1 up", "link delete gone0",
  "address add 192.168.99.100/24 dev eth0", "address add fd99::100/64 dev eth0 nodad",
  "address replace 169.254.1.1/32 dev wva1 scope link", "address replace 169.254.1.1/32 dev wva1 scope link",
  "address replace fe80::1/64 dev wva1 nodad", "address add 10.255.0.1/32 dev weft0", "address add 10.9.9.9/32 dev eth0", "address delete 10.9.9.9/32 dev eth0",
  "neighbour replace 10.255.0.2 lladdr 02:42:0a:ff:00:02 dev weft0 nud permanent",
  "neighbour replace 10.255.0.2 lladdr 02:42:0a:ff:00:03 dev weft0 nud permanent",
  "neighbour replace 10.255.0.9 lladdr 02:42:0a:ff:00:09 dev weft0 nud permanent", "neighbour delete 10.255.0.9 dev weft0",
  "route replace 10.255.0.5 dev wva1 scope global table 254 proto 147",
  "route replace 10.255.0.6 dev wva1 scope global table 254 proto 147",
  "route replace 10.255.0.6 via 10.255.0.2 dev weft0 onlink table 254 proto 147",
  "route replace 10.255.0.0/16 dev weft0 scope global table 4096 proto 147",
  "route replace default via 169.254.254.1 dev weft0 onlink table 4097 proto 147",
  "route replace fd12::aff:9 via fd12::aff:2 dev weft0 onlink table 254 proto 147",
  "route replace ::/0 via fe80::2 dev weft0 onlink table 4097 proto 147",
  "route replace 10.255.0.7 dev wva1 scope global table 254 proto 147",
  "route replace 10.255.0.8 via 10.255.0.2 dev weft0 onlink table 254 proto 147",
  "route delete 10.255.0.7 dev wva1 scope global table 254 proto 147",
  "route delete 10.255.0.8 via 10.255.0.2 dev weft0 onlink table 254 proto 147",
]);
await change("bridge", [
  "fdb replace 02:42:0a:ff:00:02 dev weft0 dst 192.168.99.101 self permanent",
  "fdb replace 02:42:0a:ff:00:02 dev weft0 dst 192.168.99.102 self permanent",
  "fdb replace 02:42:0a:ff:00:09 dev weft0 dst 192.168.99.101 self permanent",
  "fdb delete 02:42:0a:ff:00:09 dev weft0 dst 192.168.99.101 self",
  "fdb replace 02:42:0a:00:01:05 dev wob1 master static",
  "fdb replace 02:42:0a:00:01:06 dev wob1 master static", "fdb delete 02:42:0a:00:01:06 dev wob1 master",
]);
// The first two routes are gone. The tool reports each error and continues.
await change("ip", [
  "route delete 10.255.0.7 dev wva1 scope global table 254 proto 147",
  "route delete 10.255.0.5 dev wva1 scope global table 254 proto 147",
  // The last: of a neighbour that is gone, this tool ends at once.
  "neighbour delete 10.255.0.9 dev weft0",
], "-force");
await change("ip", [
  "route replace 10.255.0.7 via 10.255.0.77 dev wva1 table 254 proto 147",
  "route replace 10.255.0.99 dev wva1 scope global table 254 proto 147",
]);
const listing = await listHost(runTool);
const isMap = (value) => value instanceof Map || value instanceof LazyMap;
const plain = (key, value) => isMap(value) ? Object.fromEntries([...value].sort())
  : value instanceof Set ? [...value].sort() : value;
const seen = { ...decodeNetwork(listing).state, overlays: decodeLinks(listing), others: execFileSync("ip", ["-4", "address", "show", "dev", "eth0"], { encoding: "utf8" }) };
console.log(JSON.stringify({ answers, tools, seen }, plain));
`;

interface Told {
  /** Whether the batch succeeded, and the number of refused lines. */
  readonly answers: readonly (readonly [boolean, number])[];
  readonly tools: readonly string[];
  /** Decoded like in the datapath. */
  readonly seen: Readonly<Record<string, object>>;
}

describe("changes of a host", { skip: whyNot() }, () => {
  it("have the same result in process as with ip and bridge", () => {
    const tell = (env: Readonly<Record<string, string>>) => {
      const program = ["-n", process.execPath, "--input-type=module", "-e", PROGRAM];
      const options = { encoding: "utf8", env: { ...process.env, ...env } } as const;
      return JSON.parse(execFileSync("unshare", program, options)) as Told;
    };
    const byTools = tell({ BY_TOOLS: "yes" });
    const byKernel = tell({});
    assert.deepEqual(byKernel.seen, byTools.seen);
    assert.deepEqual(byKernel.answers, byTools.answers);
    assert.deepEqual(
      byTools.answers.map(([isDone]) => isDone),
      [true, true, false, false],
    );
    assert.deepEqual(byKernel.tools, []);
    const sizes = ["addresses", "routes", "neighbours", "fdb"].map(
      (part) => Object.keys(byKernel.seen[part] ?? {}).length,
    );
    assert.deepEqual(sizes, [1, 5, 1, 1]);
  });
});
