/** The listing of a host that `ip` and `bridge` have set up. */
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { listNetwork } from "../../src/kernel/routes/list-network.ts";
import type { NetworkListing } from "../../src/kernel/routes/network-objects.ts";
import { decodeNetwork } from "../../src/node/datapath/host/read-network.ts";
import { decodeLinks } from "../../src/node/datapath/overlay/read-links.ts";
import { whyNot } from "./datapath/lab.ts";
import { type EmptyNamespace, emptyNamespace } from "./kernel/empty-namespace.ts";

/** Marks Weft's routes. */
const PROTO = "proto 147";
/** More than one netlink message has room for. */
const ROUTES = 1_500;

/** Some of everything. */
function setUp({ batch, run }: EmptyNamespace): void {
  batch("ip", [
    "link set lo up",
    "link add eth0 address 02:00:00:00:00:01 type veth peer name far0",
    "link set eth0 up",
    "link set far0 up",
    "address add 192.168.99.100/24 dev eth0",
    "address add 192.168.99.150/24 dev eth0",
    "address add fd99::100/64 dev eth0 nodad",
    "address add 10.9.0.1 peer 10.9.0.2/32 dev far0",
    "link add weft0 address 02:42:0a:ff:00:01 mtu 1450 type vxlan id 4096 dstport 4789 local 192.168.99.100 nolearning ttl 64",
    "address add 10.255.0.1/32 dev weft0",
    "address add fd12::aff:1/128 dev weft0 nodad",
    "link set weft0 up",
    "link add wva1 type veth peer name wca1",
    "address add 169.254.1.1/32 dev wva1 scope link",
    "address add fe80::1/64 dev wva1 nodad",
    "link set wva1 up",
    "link add wb001001 type bridge",
    "link set wb001001 up",
    "link add wx001001 type vxlan id 4097 dstport 4789 local fd99::100 nolearning proxy ttl 64",
    "link set wx001001 master wb001001 up",
    "link set wx001001 type bridge_slave learning off flood off",
    "link add wob1 type veth peer name wcb1",
    "link set wob1 master wb001001 up",
    `route add 10.255.0.5 dev wva1 scope global ${PROTO}`,
    `route add 10.255.0.9 via 10.255.0.2 dev weft0 onlink ${PROTO} mtu lock 1350`,
    `route add 10.255.0.0/16 dev weft0 table 4096 ${PROTO}`,
    `route add default via 169.254.254.1 dev weft0 onlink table 4097 ${PROTO}`,
    `route add fd12::aff:9 via fd12::aff:2 dev weft0 onlink ${PROTO} mtu lock 1350`,
    `route add ::/0 via fe80::2 dev weft0 onlink table 4097 ${PROTO}`,
    "route add 198.51.100.0/24 dev eth0",
    ...Array.from(
      { length: ROUTES },
      (_, n) => `route add 10.254.${n >> 8}.${n & 255} dev weft0 ${PROTO}`,
    ),
    "rule add priority 4200 from 10.255.0.0/16 fwmark 0x10000/0xff0000 lookup 4097 protocol 147",
    "rule add priority 4300 from 10.1.0.0/16 lookup main",
    "rule add priority 4400 fwmark 7 lookup 100",
    "rule add priority 4500 fwmark 0/0xff lookup 100",
    "rule add priority 5210 fwmark 0x80000/0xff0000 lookup main",
    "rule add priority 32765 not fwmark 51820 lookup 51820",
    "neighbour add 10.255.0.2 lladdr 02:42:0a:ff:00:02 dev weft0 nud permanent",
    "neighbour add fd12::aff:2 lladdr 02:42:0a:ff:00:02 dev weft0 nud permanent",
    "neighbour add 10.0.1.7 lladdr 02:42:0a:00:01:07 dev wx001001 nud permanent",
    "neighbour add 192.168.99.7 lladdr 02:00:00:00:00:07 dev eth0 nud reachable",
  ]);
  run(
    ..."ip -6 rule add priority 4200 from fd12::/64 fwmark 0x10000/0xff0000 lookup 4097 protocol 147".split(
      " ",
    ),
  );
  batch("bridge", [
    "fdb add 02:42:0a:ff:00:02 dev weft0 dst 192.168.99.101 self permanent",
    "fdb add 02:42:0a:00:01:07 dev wx001001 dst fd99::101 self permanent",
    "fdb add 02:42:0a:00:01:07 dev wx001001 master static",
    "fdb add 02:42:0a:00:01:05 dev wob1 master static",
  ]);
}

describe("a host's listing", { skip: whyNot() }, () => {
  let listing: NetworkListing;
  before(async () => {
    using host = await emptyNamespace();
    setUp(host);
    listing = await listNetwork(147, host.path);
  });

  it("has the mesh's links, addresses, rules and neighbours", () => {
    const { routes: _routes, ...state } = decodeNetwork(listing).state;
    const tunnel = { vni: 4096, port: 4789, local: "192.168.99.100", learning: false, mtu: 1450 };
    const rule = { priority: 4200, mark: 0x10000, mask: 0xff0000, table: "4097" };
    const mac = "02:42:0a:ff:00:02";
    assert.deepEqual(plain(state), {
      links: { weft0: { ...tunnel, mac: "02:42:0a:ff:00:01", up: true } },
      taskLinks: { wva1: { up: true, gateway: true, gateway6: true } },
      addresses: { "weft0 10.255.0.1/32": true, "weft0 fd12::aff:1/128": true },
      rules: {
        4097: { ...rule, from: "10.255.0.0/16" },
        "4097 ipv6": { ...rule, from: "fd12::/64" },
      },
      neighbours: { "10.255.0.2": mac, "fd12::aff:2": mac },
      fdb: { [mac]: "192.168.99.101" },
    });
  });

  it("has all of Weft's routes, and no others", () => {
    const device = "weft0";
    assert.equal(listing.routes.length, ROUTES + 6);
    assert.deepEqual(
      new Set(listing.routes.filter(({ destination }) => !destination.startsWith("10.254."))),
      new Set([
        { table: "main", destination: "10.255.0.5", device: "wva1" },
        { table: "main", destination: "10.255.0.9", device, via: "10.255.0.2", mtu: 1350 },
        { table: "4096", destination: "10.255.0.0/16", device },
        { table: "4097", destination: "default", device, via: "169.254.254.1" },
        { table: "main", destination: "fd12::aff:9", device, via: "fd12::aff:2", mtu: 1350 },
        { table: "4097", destination: "::/0", device, via: "fe80::2" },
      ]),
    );
  });

  it("has the host's own properties", () => {
    const { markRules, outer, bridges, owners, taskMTUs } = decodeNetwork(listing);
    assert.deepEqual(markRules, [4400, 4500]);
    assert.deepEqual(outer, new Set(["eth0", "far0"]));
    assert.deepEqual(bridges, new Set(["wb001001"]));
    assert.deepEqual(owners.get("fd99::100"), { link: "eth0", mtu: 1500 });
    assert.deepEqual(owners.get("10.9.0.1"), { link: "far0", mtu: 1500 });
    assert.deepEqual(new Set(taskMTUs.values()), new Set([1500]));
  });

  it("has the links and entries of overlay networks", () => {
    const { sysctls: _sysctls, tunnels, ...state } = decodeLinks(listing);
    const [bridge, mac] = ["wb001001", "02:42:0a:00:01:07"];
    assert.partialDeepStrictEqual(plain({ tunnels }), {
      tunnels: {
        wx001001: { vni: 4097, port: 4789, local: "fd99::100", learning: false, proxy: true },
      },
    });
    assert.deepEqual(plain(state), {
      bridges: { [bridge]: true },
      ports: {
        wx001001: { bridge, learning: false, flood: false, up: true },
        wob1: { bridge, learning: true, flood: true, up: true },
      },
      entries: { [`${bridge} ${mac}`]: "wx001001", [`${bridge} 02:42:0a:00:01:05`]: "wob1" },
      remotes: { [`wx001001 ${mac}`]: "fd99::101" },
      neighbours: { "wx001001 10.0.1.7": mac },
    });
  });
});

function plain(maps: Readonly<Record<string, ReadonlyMap<string, unknown>>>): unknown {
  return Object.fromEntries(
    Object.entries(maps).map(([name, map]) => [name, Object.fromEntries(map)]),
  );
}
