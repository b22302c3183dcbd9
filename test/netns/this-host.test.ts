/** The reader of the host's addresses and routes, on the real kernel and without privileges. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import type { HostRoute, ListedAddress } from "../../src/kernel/routes/network-objects.ts";
import { whyNot } from "./datapath/lab.ts";

const sourceOf = (file: string) => JSON.stringify(join(import.meta.dirname, "../../src", file));

const SETUP = [
  "link add eth0 type veth peer name büro",
  "link add idle type veth peer name off",
  ...["lo", "eth0", "büro", "idle"].map((name) => `link set ${name} addrgenmode none up`),
  "address add 192.0.2.1/24 dev eth0",
  "address add 192.0.2.2/24 dev eth0 label eth0:1",
  "address add 198.51.100.1 peer 198.51.100.9/32 dev büro",
  "address add 203.0.113.1/24 dev idle",
  "address add 2001:db8::1/64 dev eth0 nodad valid_lft 9000 preferred_lft 0",
  "address add 2001:db8:1::1/64 dev off",
  "route add default nexthop via 192.0.2.9 nexthop via 198.51.100.9",
  "route add blackhole 10.9.0.0/16",
  "route add 10.7.0.0/16 dev eth0 table 7",
  "route add 2001:db8:7::/48 dev eth0 table 7",
];

const PROGRAM = `
import { execFileSync } from "node:child_process";
import { networkInterfaces } from "node:os";
import { until } from ${sourceOf("lab/until.ts")};
import { readLinkCounters } from ${sourceOf("kernel/routes/links.ts")};
import { thisHost } from ${sourceOf("kernel/routes/this-host.ts")};
import { ownInterfaces } from ${sourceOf("node/keeper/own-interfaces.ts")};

for (const line of ${JSON.stringify(SETUP)}) execFileSync("ip", line.split(" "));
await until(() => networkInterfaces().eth0 && networkInterfaces().büro, { what: "carriers" });
process.setuid(65534);
const cidrs = (all) => Object.fromEntries(Object.entries(all).map(([name, own]) => [name, own.map(({ cidr }) => cidr)]));
console.log(JSON.stringify({
  interfaces: cidrs(ownInterfaces()),
  ofNode: cidrs(networkInterfaces()),
  addresses: thisHost.addresses(),
  routes: thisHost.routes(),
  counted: [...readLinkCounters().keys()],
}));
`;

interface Reading {
  readonly interfaces: Readonly<Record<string, readonly string[]>>;
  readonly ofNode: Reading["interfaces"];
  readonly addresses: readonly ListedAddress[];
  readonly routes: readonly HostRoute[];
  readonly counted: readonly string[];
}

test("any user reads the host's links, addresses and routes", { skip: whyNot() }, async () => {
  const command = ["--net", process.execPath, "--input-type=module", "-e", PROGRAM];
  const { stdout } = await promisify(execFile)("unshare", command, { timeout: 120_000 });
  const { interfaces, ofNode, addresses, routes, counted } = JSON.parse(stdout) as Reading;

  assert.deepEqual(interfaces, ofNode);
  assert.deepEqual(Object.keys(interfaces).toSorted(), ["büro", "eth0", "eth0:1", "lo"]);
  assert.ok(["büro", "eth0", "idle", "lo", "off"].every((name) => counted.includes(name)));

  const listed = (cidr: string) => addresses.find(({ address }) => address === cidr);
  for (const [cidr, expected] of Object.entries({
    "192.0.2.2/24": { device: "eth0", label: "eth0:1", isSecondary: true, isPermanent: true },
    "198.51.100.1/32": { device: "büro", peer: "198.51.100.9" },
    "203.0.113.1/24": { device: "idle" },
    "2001:db8::1/64": { label: "eth0", isDeprecated: true, isPermanent: false, isTentative: false },
    "2001:db8:1::1/64": { device: "off", isTentative: true },
  })) {
    assert.partialDeepStrictEqual(listed(cidr), expected, cidr);
  }

  const shown = routes.map(({ network, prefixLength, isUnicast, devices }) =>
    [`${network}/${prefixLength}`, ...(isUnicast ? devices : ["rejects"])].join(" "),
  );
  // Kernels differ in their routes for ::1, and for addresses of links that are down.
  assert.deepEqual(shown.filter((route) => !/^(?:::1|2001:db8:1::)\//.test(route)).toSorted(), [
    "0.0.0.0/0 eth0 büro",
    "10.9.0.0/16 rejects",
    "192.0.2.0/24 eth0",
    "198.51.100.9/32 büro",
    "2001:db8:7::/48 eth0",
    "2001:db8::/64 eth0",
    "203.0.113.0/24 idle",
  ]);
});
