/** A host's links, addresses, routes, rules and neighbours, listed through netlink and with `ip` and `bridge`. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { whyNot } from "./datapath/lab.ts";

const sourceOf = (path: string) =>
  JSON.stringify(new URL(`../../src/${path}`, import.meta.url).pathname);

/** Marks Weft's routes. */
const PROTO = "proto 147";
/** More than one netlink message has room for. */
const ROUTES = 1_500;

/**
 * Runs in a namespace of its own. Makes a host with some of everything, lists it both ways, and decodes it like the
 * datapath.
 */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { LazyMap } from ${sourceOf("base/data/lazy-map.ts")};
import { silentLogger } from ${sourceOf("base/logger.ts")};
import { listHost } from ${sourceOf("kernel/routes/host-listing.ts")};
import { decodeNetwork } from ${sourceOf("node/datapath/apply/read-network.ts")};
import { openHostLister } from ${sourceOf("kernel/routes/route-socket.ts")};
import { decodeLinks } from ${sourceOf("node/datapath/overlay/read-links.ts")};
import { runTool } from ${sourceOf("kernel/system/run.ts")};
const batch = (tool, lines) =>
  execFileSync(tool, ["-batch", "-"], { input: lines.join("\\n"), stdio: "pipe" });

batch("ip", [
  "link set lo up",
  "link add eth0 address 02:00:00:00:00:01 type veth peer name far0",
  "link set eth0 up", "link set far0 up",
  "address add 192.168.99.100/24 dev eth0", "address add 192.168.99.150/24 dev eth0",
  "address add fd99::100/64 dev eth0 nodad", "address add 10.9.0.1 peer 10.9.0.2/32 dev far0",
  "link add weft0 address 02:42:0a:ff:00:01 mtu 1450 type vxlan id 4096 dstport 4789 local 192.168.99.100 nolearning ttl 64",
  "address add 10.255.0.1/32 dev weft0", "address add fd12::aff:1/128 dev weft0 nodad", "link set weft0 up",
  "link add wva1 type veth peer name wca1", "address add 169.254.1.1/32 dev wva1 scope link",
  "address add fe80::1/64 dev wva1 nodad", "link set wva1 up",
  "link add wb001001 type bridge", "link set wb001001 up",
  "link add wx001001 type vxlan id 4097 dstport 4789 local fd99::100 nolearning proxy ttl 64",
  "link set wx001001 master wb001001 up",
  "link set wx001001 type bridge_slave learning off flood off",
  "link add wob1 type veth peer name wcb1", "link set wob1 master wb001001 up",
  "route add 10.255.0.5 dev wva1 scope global ${PROTO}",
  "route add 10.255.0.9 via 10.255.0.2 dev weft0 onlink ${PROTO} mtu lock 1350",
  "route add 10.255.0.0/16 dev weft0 table 4096 ${PROTO}",
  "route add default via 169.254.254.1 dev weft0 onlink table 4097 ${PROTO}",
  "route add fd12::aff:9 via fd12::aff:2 dev weft0 onlink ${PROTO} mtu lock 1350",
  "route add ::/0 via fe80::2 dev weft0 onlink table 4097 ${PROTO}",
  "route add 198.51.100.0/24 dev eth0",
  ...Array.from({ length: ${ROUTES} }, (_, n) =>
    "route add 10.254." + (n >> 8) + "." + (n & 255) + " dev weft0 ${PROTO}"),
  "rule add priority 4200 from 10.255.0.0/16 fwmark 0x10000/0xff0000 lookup 4097 protocol 147",
  "rule add priority 4300 from 10.1.0.0/16 lookup main",
  "rule add priority 4400 fwmark 7 lookup 100", "rule add priority 4500 fwmark 0/0xff lookup 100",
  "rule add priority 5210 fwmark 0x80000/0xff0000 lookup main",
  "rule add priority 32765 not fwmark 51820 lookup 51820",
  "neighbour add 10.255.0.2 lladdr 02:42:0a:ff:00:02 dev weft0 nud permanent",
  "neighbour add fd12::aff:2 lladdr 02:42:0a:ff:00:02 dev weft0 nud permanent",
  "neighbour add 10.0.1.7 lladdr 02:42:0a:00:01:07 dev wx001001 nud permanent",
  "neighbour add 192.168.99.7 lladdr 02:00:00:00:00:07 dev eth0 nud reachable",
]);
execFileSync("ip", ["-6", "rule", "add", ..."priority 4200 from fd12::/64 fwmark 0x10000/0xff0000 lookup 4097 protocol 147".split(" ")]);
batch("bridge", [
  "fdb add 02:42:0a:ff:00:02 dev weft0 dst 192.168.99.101 self permanent",
  "fdb add 02:42:0a:00:01:07 dev wx001001 dst fd99::101 self permanent",
  "fdb add 02:42:0a:00:01:07 dev wx001001 master static",
  "fdb add 02:42:0a:00:01:05 dev wob1 master static",
]);
const decoded = (listing) => ({ ...decodeNetwork(listing), overlays: decodeLinks(listing) });
const isMap = (value) => value instanceof Map || value instanceof LazyMap;
const plain = (key, value) => isMap(value) ? Object.fromEntries([...value].sort())
  : value instanceof Set ? [...value].sort() : value;
const list = openHostLister(silentLogger, () => { throw new Error("a tool was run"); });
const told = { byTools: decoded(await listHost(runTool)), byKernel: decoded(await list()) };
console.log(JSON.stringify(told, plain));
`;

interface Told {
  readonly markRules: readonly number[];
  readonly state: Readonly<Record<string, object>>;
  readonly overlays: Readonly<Record<string, object>>;
}

describe("a host's listing", { skip: whyNot() }, () => {
  it("is the same in process as with ip and bridge", () => {
    const program = ["-n", process.execPath, "--input-type=module", "-e", PROGRAM];
    const output = execFileSync("unshare", program, { encoding: "utf8", maxBuffer: 1 << 26 });
    const { byTools, byKernel } = JSON.parse(output) as { byTools: Told; byKernel: Told };
    assert.deepEqual(byKernel, byTools);
    assert.deepEqual(byKernel.markRules, [4400, 4500]);
    const parts = { ...byKernel.state, ...byKernel.overlays };
    const sizes = Object.entries(parts).map(([name, part]) => [name, Object.keys(part).length]);
    assert.deepEqual(Object.fromEntries(sizes), {
      links: 1,
      taskLinks: 1,
      addresses: 2,
      routes: ROUTES + 6,
      rules: 2,
      neighbours: 1,
      fdb: 1,
      bridges: 1,
      tunnels: 1,
      ports: 2,
      entries: 2,
      remotes: 1,
      sysctls: 5,
    });
  });
});
