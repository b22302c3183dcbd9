/** The datapath repairs rare kinds of damage too, and its watch costs little. */

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { after, afterEach, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { makeEndpoint, makeService } from "../../../src/node/datapath/testing/datapath-views.ts";
import { ipv6Of } from "../../../src/shared/mesh/ipv6.ts";
import { NFT_FROM_STDIN } from "../../support/nft-input.ts";
import {
  B2,
  H1,
  type HealingMesh,
  healingMesh,
  ownDamage,
  REMOTE,
  SCTP_CLOSED,
  WEB,
} from "../datapath/healing.ts";
import {
  CLIENT,
  type Host,
  inNamespace,
  Lab,
  type Place,
  SUBNET,
  SUBNET6,
  whyNot,
} from "../datapath/lab.ts";
import type { Mesh } from "../datapath/mesh.ts";

const H2 = "192.168.99.101";

const DAMAGES: readonly (readonly [what: string, ...commands: string[]])[] = [
  ["its table", "nft delete table inet weft"],
  ["a chain", "nft flush chain inet weft nat_output", "nft delete chain inet weft nat_output"],
  ["a chain's rules", "nft flush chain inet weft nat_prerouting"],
  ["a set's elements", "nft flush set inet weft reserved_ports"],
  ["its order: a rule too many", "nft insert rule inet weft nat_prerouting drop"],
  ["its order: an element too many", `nft add element inet weft peers { ${CLIENT} }`],
  ["the tunnel's link", "ip link del weft0"],
  ["the tunnel's state", "ip link set weft0 down"],
  ["the tunnel's address", "ip addr del 10.255.0.2/32 dev weft0"],
  ["the tunnel's MTU", "ip link set weft0 mtu 1200"],
  ["a route's next hop", `ip route replace ${B2} via 10.255.0.4 dev weft0 onlink proto 147`],
  ["the route of replies", "ip route flush table 93380002"],
  ["its routing rule", "ip rule del priority 999"],
  ["the routing rule for one node", "ip rule del lookup 93380003"],
  ["a neighbour", "ip neigh del 10.255.0.3 dev weft0"],
  ["all neighbours", "ip neigh flush dev weft0 nud permanent"],
  ["an IPv6 neighbour", "ip -6 neigh flush dev weft0 nud permanent"],
  [
    "a neighbour's address",
    "ip neigh replace 10.255.0.3 dev weft0 lladdr 02:00:00:00:00:01 nud stale",
  ],
  [
    "a neighbour's permanence",
    "ip neigh change 10.255.0.3 dev weft0 lladdr 02:42:0a:ff:00:03 nud reachable",
  ],
  ["a route to another program", `ip route replace ${B2} dev eth0`],
  ["an IPv6 route to another program", "ip route replace unreachable fd5a:9c3e:71b2::/64"],
  ["the route of removed tasks", "ip link set lo down", "ip link set lo up"],
  ["the tunnel's MAC address", "ip link set weft0 address 02:00:00:00:00:02"],
  ["a forwarding entry", `bridge fdb del 02:42:0a:ff:00:03 dev weft0 dst ${H2}`],
  ["a task's route", "ip route del 10.255.0.10"],
  ["a task's link state", "ip link set wva1 down"],
  ["a task's gateway", "ip addr del 169.254.1.1/32 dev wva1"],
  ["the tunnel's forwarding", "sysctl -qw net.ipv4.conf.weft0.forwarding=0"],
  ["a task's forwarding", "sysctl -qw net.ipv4.conf.wva1.forwarding=0"],
  ["its table's effect", "nft add table inet weft { flags dormant ; }"],
  ["a setting with events", "sysctl -qw net.ipv4.conf.weft0.rp_filter=1"],
  ["a setting without events", "sysctl -qw net.ipv4.conf.wva1.route_localnet=0"],
  ["a task's filter of paths", "sysctl -qw net.ipv4.conf.wva1.rp_filter=1"],
  ["the tunnel's route_localnet", "sysctl -qw net.ipv4.conf.weft0.route_localnet=0"],
  ["a task's IPv6", "sysctl -qw net.ipv6.conf.wva1.disable_ipv6=1"],
  ["conntrack's counters", "sysctl -qw net.netfilter.nf_conntrack_acct=0"],
  ["conntrack's tolerance", "sysctl -qw net.netfilter.nf_conntrack_tcp_be_liberal=0"],
  ...(existsSync(`/proc/sys/${SCTP_CLOSED.replaceAll(".", "/")}`)
    ? [["conntrack's timeout for SCTP", `sysctl -qw ${SCTP_CLOSED}=10`] as const]
    : []),
  ["a chain's policy", "nft chain inet weft guard_forward { policy drop ; }"],
  ["the Engine's chain", "iptables -F DOCKER-USER"],
  ["its chain in iptables", "iptables -F WEFT-FORWARD"],
  ["the jump to that chain", "iptables -D FORWARD -j WEFT-FORWARD"],
];

describe("a damaged mesh", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  let host: Host;
  let healing: HealingMesh;
  const own = ownDamage(afterEach, () => healing);
  const untilSound = () => healing.untilSound();

  before(async () => {
    lab = await Lab.make();
    healing = await healingMesh(lab);
    ({ mesh, client, host } = healing);
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("is not audited for a task's start and end, but for another program's change among them", async () => {
    const base = mesh.view(host);
    const local = {
      address: "10.255.0.20",
      address6: ipv6Of(SUBNET6, SUBNET, "10.255.0.20"),
      link: "wvnew",
    };
    const endpoints = [
      makeEndpoint({ address: local.address, nodeIndex: 1, ipv6Ports: ["tcp/80"] }),
      makeEndpoint({ address: "10.255.0.21" }),
    ];
    const port = own.port();
    const view = {
      ...base,
      services: [...base.services, makeService(port, { endpoints })],
      localLinks: [...base.localLinks, local],
      reservedPorts: new Set([...base.reservedPorts, `tcp/${port}`]),
    };

    const start = async () => {
      await lab.task(host, "new", local.address, local.link);
      await host.apply(view);
    };
    const end = async () => {
      await host.run("ip", "link", "delete", local.link);
      await host.apply(base);
    };
    for (const damage of [`ip route del ${B2}`, "nft flush chain inet weft nat_output"]) {
      await host.rest();
      const remoteOnly = { ...view, localLinks: base.localLinks };
      await Promise.all([host.apply(remoteOnly), host.run(...damage.split(" ")), host.apply(base)]);
      await untilSound();
    }
    for (const step of [start, end]) assert.equal(await host.auditsOf(step), 0);
  });

  for (const [what, ...commands] of DAMAGES)
    it(`repairs the loss of ${what}`, () => healing.survives(commands));

  it("accepts its packets when a policy begins to drop them", async () => {
    for (const program of ["ip6tables-nft", "ip6tables-legacy"]) {
      own.defer(() => host.run(program, "-P", "FORWARD", "ACCEPT"));
      const isAccepting = async () =>
        (await host.run(program, "-S")).includes("-o weft0 -j ACCEPT");
      for (const damage of ["-P FORWARD DROP", "-F WEFT-FORWARD"]) {
        await host.rest();
        await host.run(program, ...damage.split(" "));
        await until(isAccepting, { what: `the rules after ${program} ${damage}` });
      }
    }
  });

  it("follows the uplink's MTU by itself", async () => {
    for (const [uplink, tunnel] of [
      [1400, 1350],
      [1500, 1450],
    ]) {
      await host.run("ip", "link", "set", "eth0", "mtu", `${uplink}`);
      const shows = async () =>
        (await host.run("ip", "link", "show", "weft0")).includes(`mtu ${tunnel} `);
      await until(shows, { what: `weft0 with MTU ${tunnel}` });
    }
  });

  it("survives an uplink that goes down and up, and an address that is away for a while", async () => {
    await host.run("ip", "link", "set", "eth0", "down");
    await host.run("ip", "link", "set", "eth0", "up");
    await host.run("ip", "addr", "del", `${H1}/24`, "dev", "eth0");
    await host.run("nft", "delete", "table", "inet", "weft");
    const hasTable = async () => (await host.run("nft", "list", "tables")).includes("inet weft");
    await until(hasTable, { what: "the table, though the address is away" });
    await host.run("ip", "addr", "add", `${H1}/24`, "dev", "eth0");
    await untilSound();
    const remote = { protocol: "tcp", address: H1, port: REMOTE } as const;
    assert.equal(await client.ask(remote), `b2 ${CLIENT}`);
  });

  it("is applied to a host whose address appears late, without reporting damage", async () => {
    const late = lab.host("h2");
    await late.killDaemon();
    const absent = ["link del weft0", `addr del ${H2}/24 dev eth0`];
    for (const command of absent) await late.run("ip", ...command.split(" "));
    await late.run("nft", "delete", "table", "inet", "weft");
    await assert.rejects(late.apply(mesh.view(late)), /no link of this host has/);
    await late.run("ip", "addr", "add", `${H2}/24`, "dev", "eth0");
    assert.deepEqual(await late.audit(), []);
    const remote = { protocol: "tcp", address: H1, port: REMOTE } as const;
    assert.equal(await client.ask(remote), `b2 ${CLIENT}`);
  });

  it("keeps idle connections during damage", async () => {
    for (const port of [WEB, REMOTE]) {
      const ask = { protocol: "tcp", address: H1, port } as const;
      const name = own.name("kept");
      const before = await client.call({ call: "open", name, ...ask });
      for (const damage of ["nft delete table inet weft", "ip link del weft0"]) {
        await host.run(...damage.split(" "));
        await untilSound();
        assert.equal(await client.call({ call: "say", name }), before);
      }
    }
  });

  it("is not audited for another program's block list, and repairs a reload with one", async () => {
    const load = (text: string) => inNamespace(host.namespace, NFT_FROM_STDIN, text);
    own.defer(() => load("delete table ip blocks"));
    assert.equal(await host.auditsOf(() => load(BLOCK_LIST)), 0);
    await load(`flush set ip blocks banned\ndelete table inet weft\n${BLOCK_LIST}`);
    await untilSound();
  });

  it("is not audited, and costs little, while an Engine starts and ends many containers", async () => {
    const { namespace: container } = await lab.place("storm");
    const auditsBefore = await host.rest();
    const cpuBefore = cpuSecondsOf(host.daemonPid);
    const startedAt = performance.now();
    for (let round = 0; round < STORM_ROUNDS; round++) {
      await inNamespace(host.namespace, IP_FROM_STDIN, stormStarts(container));
      await inNamespace(host.namespace, NFT_FROM_STDIN, STORM_RULES);
      await inNamespace(container, IP_FROM_STDIN, STORM_IN_CONTAINER);
    }
    const seconds = (performance.now() - startedAt) / 1000;
    const share = (cpuSecondsOf(host.daemonPid) - cpuBefore) / seconds;
    assert(share < SHARE_MAX, `${Math.round(share * 100)} % of a core in ${seconds.toFixed(1)} s`);
    assert.equal(await host.rest(), auditsBefore);
    assert(await healing.isSound());
  });

  it("pauses between audits against a program that reverts its changes", async () => {
    const cpuBefore = cpuSecondsOf(host.daemonPid);
    const startedAt = performance.now();
    while (performance.now() - startedAt < FIGHT_MS) {
      await inNamespace(host.namespace, ["ip", "-force", "-batch", "-"], `route del ${B2}\n`).catch(
        () => "", // it is not there: not repairs yet
      );
    }
    const seconds = (performance.now() - startedAt) / 1000;
    const share = (cpuSecondsOf(host.daemonPid) - cpuBefore) / seconds;
    assert(share < SHARE_MAX, `${Math.round(share * 100)} % of a core`);
    await untilSound();
  });
});

const BLOCKED = Array.from({ length: 20_000 }, (_, n) => `198.18.${n >> 8}.${n & 255}`);
const BLOCK_LIST = `table ip blocks { set banned { type ipv4_addr; elements = { ${BLOCKED.join(", ")} }; }; }\n`;
const STORM_ROUNDS = 30;
const IP_FROM_STDIN = ["ip", "-batch", "-"];
/** Only the container gets the address. A new address of the host would cause a review of all UDP flows. */
const STORM_IN_CONTAINER = forFiveLinks((index) => [
  `addr add 10.99.${index}.1/24 dev mrots${index}`,
  `link set mrots${index} up`,
  `link del mrots${index}`,
]);
const STORM_RULES = `add table ip storm
add chain ip storm forward { type filter hook forward priority 5; }
${"add rule ip storm forward ip saddr 10.99.0.1 counter\n".repeat(20)}delete table ip storm
`;
const FIGHT_MS = 4_000;
/**
 * Audits get a third of a core on the slowest machine, and the daemon also reads the events. Without pauses they take all
 * of it. auditor.test.ts has the exact shares, in virtual time.
 */
const SHARE_MAX = 0.5;

/** An Engine makes a pair of links on the host, adds one to its bridge, and moves the other one into the container. */
function stormStarts(container: string): string {
  return forFiveLinks((index) => [
    `link add storm${index} type veth peer name mrots${index}`,
    `link set storm${index} master docker0 up`,
    `link set mrots${index} netns ${container}`,
  ]);
}

function forFiveLinks(commands: (index: number) => readonly string[]): string {
  return `${[0, 1, 2, 3, 4].flatMap(commands).join("\n")}\n`;
}

/** Processor time of a daemon and its finished tools. */
function cpuSecondsOf(daemon: number): number {
  const stat = readFileSync(`/proc/${daemon}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}

/** USER_HZ, which is the same on all Linux systems with Node.js. */
const TICKS_PER_SECOND = 100;
