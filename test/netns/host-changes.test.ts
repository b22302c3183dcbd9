/** Changes of links, addresses, routes, rules and neighbours through netlink, compared with those of `ip` and `bridge`. */
import assert from "node:assert/strict";
import { constants } from "node:os";
import { describe, it } from "node:test";
import { changeNetwork, removeFromNetwork } from "../../src/kernel/routes/change-network.ts";
import { listLinks, listNetwork } from "../../src/kernel/routes/list-network.ts";
import type { NetworkChange } from "../../src/kernel/routes/network-change.ts";
import { whyNot } from "./datapath/lab.ts";
import { type EmptyNamespace, emptyNamespace } from "./kernel/empty-namespace.ts";

const protocol = 147;
const macOf = (n: number) => `02:00:00:00:00:0${n}`;
const vxlan = { kind: "vxlan", vni: 7, port: 4789, learning: false, proxy: true, ttl: 64 } as const;
const TUNNEL = "type vxlan id 7 dstport 4789 nolearning proxy ttl 64";
const up = (name: string) => ({ kind: "link.set", name, up: true }) as const;
const route = (destination: string, more: object = {}) =>
  ({
    kind: "route.replace",
    route: { table: "main", destination, device: "vx0", ...more },
    protocol,
  }) as const;
const rule = {
  priority: 9,
  from: "10.0.0.0/16",
  mark: 0x40010000,
  mask: 0x7fff0000,
  table: "93380001",
};
const RULE = "priority 9 from 10.0.0.0/16 fwmark 0x40010000/0x7fff0000 lookup 93380001";
const neighbour = { device: "vx0", address: "10.0.0.2", mac: macOf(7) };
const remote = { device: "vx0", mac: macOf(7), to: "192.0.2.7" };
const entry = { device: "v0", mac: macOf(8) };

/** Each with the command that has the same effect. */
const CHANGES: readonly (readonly [NetworkChange, string])[] = [
  [
    { kind: "link.add", name: "br0", mac: macOf(1), type: { kind: "bridge" } },
    `ip link add br0 address ${macOf(1)} type bridge mcast_snooping 0`,
  ],
  [
    {
      kind: "link.add",
      name: "v0",
      mac: macOf(2),
      mtu: 1400,
      type: { kind: "veth", peer: { name: "v1", mac: macOf(3), mtu: 1300 } },
    },
    `ip link add v0 address ${macOf(2)} mtu 1400 type veth peer name v1 address ${macOf(3)} mtu 1300`,
  ],
  [
    {
      kind: "link.add",
      name: "vx0",
      mac: macOf(4),
      mtu: 1450,
      type: { ...vxlan, local: "192.0.2.1" },
    },
    `ip link add vx0 address ${macOf(4)} mtu 1450 ${TUNNEL} local 192.0.2.1`,
  ],
  [
    { kind: "link.add", name: "vx6", mac: macOf(5), type: { ...vxlan, local: "fd99::1" } },
    `ip link add vx6 address ${macOf(5)} ${TUNNEL} local fd99::1`,
  ],
  [
    { kind: "vxlan.set", name: "vx0", vni: 7, local: "192.0.2.2" },
    "ip link set vx0 type vxlan id 7 local 192.0.2.2",
  ],
  [
    { kind: "link.set", name: "vx0", mac: macOf(6), mtu: 1420 },
    `ip link set vx0 address ${macOf(6)} mtu 1420`,
  ],
  [{ kind: "link.set", name: "v0", master: "br0" }, "ip link set v0 master br0"],
  [
    { kind: "port.set", name: "v0", learning: false, flood: false },
    "ip link set v0 type bridge_slave learning off flood off",
  ],
  [up("vx0"), "ip link set vx0 up"],
  [up("v0"), "ip link set v0 up"],
  [
    { kind: "address.replace", device: "v0", address: "169.254.1.1/32", scope: "link" },
    "ip address add 169.254.1.1/32 dev v0 scope link",
  ],
  [
    { kind: "address.replace", device: "vx0", address: "fd12::1/64" },
    "ip address add fd12::1/64 dev vx0 nodad",
  ],
  [
    { kind: "address.replace", device: "vx0", address: "10.0.0.1" },
    "ip address add 10.0.0.1 dev vx0",
  ],
  [route("10.0.0.0/16"), "ip route add 10.0.0.0/16 dev vx0 scope global proto 147"],
  [route("10.0.0.9"), "ip route add 10.0.0.9 dev vx0 scope global proto 147"],
  [
    route("10.0.0.9", { via: "10.0.0.2", mtu: 1350 }),
    "ip route replace 10.0.0.9 via 10.0.0.2 dev vx0 onlink proto 147 mtu lock 1350",
  ],
  [
    route("default", { via: "10.0.0.2", table: "93380001" }),
    "ip route add default via 10.0.0.2 dev vx0 onlink proto 147 table 93380001",
  ],
  [
    route("::/0", { via: "fe80::2", table: "100", mtu: 1350 }),
    "ip route add ::/0 via fe80::2 dev vx0 onlink proto 147 table 100 mtu lock 1350",
  ],
  [{ kind: "rule.add", rule, protocol: 2 }, `ip rule add ${RULE} protocol 2`],
  [
    { kind: "rule.add", rule: { ...rule, from: "::/0", mark: 7, mask: 0xffffffff }, protocol: 3 },
    "ip -6 rule add priority 9 fwmark 7 lookup 93380001 protocol 3",
  ],
  [
    { kind: "rule.add", rule: { ...rule, from: "fd12::9", mark: 0, mask: 0 }, protocol: 3 },
    "ip -6 rule add priority 9 from fd12::9 lookup 93380001 protocol 3",
  ],
  [
    { kind: "neighbour.replace", ...neighbour },
    `ip neighbour add 10.0.0.2 lladdr ${macOf(7)} dev vx0 nud permanent`,
  ],
  [
    { kind: "fdb.replace", ...remote },
    `bridge fdb add ${macOf(7)} dev vx0 dst 192.0.2.7 self permanent`,
  ],
  [{ kind: "fdb.replace", ...entry }, `bridge fdb add ${macOf(8)} dev v0 master static`],
  [
    { kind: "sysctl.set", path: "net/ipv4/conf/v0/arp_ignore", value: "8" },
    "sysctl -w net.ipv4.conf.v0.arp_ignore=8",
  ],
];

const DELETIONS: typeof CHANGES = [
  [{ kind: "fdb.delete", ...entry }, `bridge fdb delete ${macOf(8)} dev v0 master`],
  [{ kind: "fdb.delete", ...remote }, `bridge fdb delete ${macOf(7)} dev vx0 dst 192.0.2.7 self`],
  [{ kind: "neighbour.delete", ...neighbour }, "ip neighbour delete 10.0.0.2 dev vx0"],
  [{ kind: "rule.delete", rule }, `ip rule delete ${RULE}`],
  [
    { ...route("10.0.0.9", { via: "10.0.0.2", mtu: 1350 }), kind: "route.delete" },
    "ip route delete 10.0.0.9",
  ],
  [
    { kind: "route.delete", route: { table: "100", destination: "::/0" }, protocol },
    "ip route delete ::/0 table 100",
  ],
  [
    { kind: "address.delete", device: "vx0", address: "fd12::1/64" },
    "ip address delete fd12::1/64 dev vx0",
  ],
  [{ kind: "link.delete", name: "vx6" }, "ip link delete vx6"],
];

/** Leaves out what changes with time: timers, and the link-local addresses of links that went up. */
function stateOf({ run }: EmptyNamespace): readonly string[] {
  const listings = [
    "ip -details link",
    "ip -4 address",
    "ip -6 address show scope global",
    "ip route show table all proto 147",
    "ip -details rule",
    "ip -details -6 rule",
    "ip neighbour show nud permanent",
    "bridge fdb",
    "sysctl net.ipv4.conf.v0.arp_ignore",
  ].flatMap((command) => run(...command.split(" ")).split("\n"));
  return listings
    .filter((line) => !/^(33:33|01:00):/.test(line))
    .map((line) => line.replace(/_timer +[\d.]+| state \w+|NO-CARRIER,/g, ""));
}

describe("changes through netlink", { skip: whyNot() }, () => {
  it("have the same result as those of ip and bridge", async () => {
    using own = await emptyNamespace();
    using byTools = await emptyNamespace();
    const changesOf = (steps: typeof CHANGES) => steps.map(([change]) => change);
    for (const steps of [CHANGES, DELETIONS]) {
      await changeNetwork(changesOf(steps), own.path);
      for (const [, command] of steps) byTools.run(...command.split(" "));
      assert.deepEqual(stateOf(own), stateOf(byTools));
    }
    const again = [...changesOf(DELETIONS), { kind: "link.delete", name: "br0" } as const];
    await removeFromNetwork(again, own.path);
    assert.doesNotMatch(own.run("ip", "link"), /br0/, "continues after objects that are gone");
  });

  it("fail with the errno and the kernel's reason, also amid thousands", async () => {
    using host = await emptyNamespace();
    host.batch("ip", ["link set lo up", "link add vx0 type veth peer name down0"]);
    const many = Array.from({ length: 2_000 }, (_, n) =>
      route(`10.1.${n >> 8}.${n & 255}`, { device: "lo" }),
    );
    await assert.rejects(changeNetwork([...many, route("10.2.0.1"), up("vx0")], host.path), {
      errno: constants.errno.ENETDOWN,
      message:
        "cannot replace route 10.2.0.1 in table main: Device for nexthop is not up (errno 100)",
    });
    const { routes, links } = await listNetwork(protocol, host.path);
    assert.equal(routes.length, many.length);
    assert.equal(links.find(({ name }) => name === "vx0")?.up, false);
    await assert.rejects(changeNetwork([up("none")], host.path), /the link none does not exist/);
    await assert.rejects(removeFromNetwork([{ kind: "link.delete", name: "lo" }], host.path), {
      errno: constants.errno.EOPNOTSUPP,
    });
  });

  it("skip only an optional setting that is missing", async () => {
    using host = await emptyNamespace();
    const setting = {
      kind: "sysctl.set",
      path: "net/ipv6/conf/none/disable_ipv6",
      value: "1",
    } as const;
    await changeNetwork([{ ...setting, isOptional: true }], host.path);
    await assert.rejects(changeNetwork([setting], host.path), /cannot set net\.ipv6\.conf\.none/);
  });

  it("add a tunnel whose socket is in another namespace", async () => {
    using host = await emptyNamespace();
    using underlay = await emptyNamespace();
    const type = { ...vxlan, local: "192.0.2.1" };
    await changeNetwork(
      [{ kind: "link.add", name: "vx0", type, underlay: underlay.path }, up("vx0")],
      host.path,
    );
    assert.partialDeepStrictEqual(await listLinks(host.path), [
      { name: "vx0", crossesNamespaces: true },
    ]);
    assert.match(underlay.run("ss", "-uln"), /:4789/);
    assert.doesNotMatch(host.run("ss", "-uln"), /:4789/);
  });
});
