/**
 * Overlay networks on three hosts as namespaces: reachability, isolation and virtual IPs. With br_netfilter, if it is
 * loaded, and the FORWARD policy DROP for IPv4 and IPv6.
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { bridgeName, macOf, tunnelName } from "../../../src/shared/mesh/overlay-links.ts";
import { isLinuxSince, noFastPath } from "../../support/kernel-release.ts";
import { assertSpread } from "../../support/random-spread.ts";
import type { Ask } from "../datapath/agent.ts";
import { askOnce } from "../datapath/ask-once.ts";
import { CLIENT, type Host, inNamespace, Lab, type Place, whyNot } from "../datapath/lab.ts";
import { linkOf, Overlays } from "../datapath/overlays.ts";
import { countPackets } from "../datapath/packet-counter.ts";

const ONE = 4097;
const TWO = 4098;
const TASKS = [
  { name: "a1", host: "h1", vni: ONE, addresses: ["10.0.1.11", "fd00:1::11"] },
  { name: "b1", host: "h1", vni: ONE, addresses: ["10.0.1.12", "fd00:1::12"], isRemapped: true },
  { name: "c2", host: "h2", vni: ONE, addresses: ["10.0.1.13", "fd00:1::13"] },
  { name: "d3", host: "h3", vni: ONE, addresses: ["10.0.1.14", "fd00:1::14"] },
  { name: "e2", host: "h2", vni: ONE, addresses: ["10.0.1.15", "fd00:1::15"] },
  { name: "f3", host: "h3", vni: ONE, addresses: ["10.0.1.16", "fd00:1::16"] },
  // The same subnet and address on another network.
  { name: "x1", host: "h1", vni: TWO, addresses: ["10.0.1.11"] },
  { name: "y2", host: "h2", vni: TWO, addresses: ["10.0.1.13"] },
  { name: "z3", host: "h3", vni: TWO, addresses: ["10.0.1.99"] },
] as const;
const VIP = "10.0.1.2";
const VIP6 = "fd00:1::2";
const EMPTY_VIP = "10.0.1.3";
const MOVING_VIP = "10.0.1.4";
const MOVING_VIP6 = "fd00:1::4";
/** Requests for a spread over three endpoints. */
const ASKED = 45;
const ENGINE_RULES_IPV6 = `*filter
:FORWARD DROP
:DOCKER-USER -
-A FORWARD -j DOCKER-USER
-A DOCKER-USER -j RETURN
COMMIT
`;

/** Removes Weft's programs from the link that follows. */
const DETACH = `${process.execPath} ${new URL("../datapath/detach-programs.ts", import.meta.url).pathname}`;

/** Damage to the first network's objects on the first host. */
const DAMAGES: readonly (readonly [what: string, damage: string])[] = [
  ["a deleted bridge", `ip link delete ${bridgeName(ONE)}`],
  ["a deleted tunnel", `ip link delete ${tunnelName(ONE)}`],
  ["a bridge that is down", `ip link set ${bridgeName(ONE)} down`],
  ["a tunnel that is no port", `ip link set ${tunnelName(ONE)} nomaster`],
  ["a container that is no port", `ip link set ${linkOf({ name: "a1" })} nomaster`],
  ["a port that learns", `bridge link set dev ${linkOf({ name: "a1" })} learning on`],
  ["a tunnel's MTU", `ip link set ${tunnelName(ONE)} mtu 1200`],
  ["a lost remote", `bridge fdb delete ${macOf("10.0.1.13")} dev ${tunnelName(ONE)} self`],
  ["a lost entry", `bridge fdb delete ${macOf("10.0.1.13")} dev ${tunnelName(ONE)} master`],
  [
    "a lost local entry",
    `bridge fdb delete ${macOf("10.0.1.12")} dev ${linkOf({ name: "b1" })} master`,
  ],
  ["a lost neighbour", `ip neigh delete 10.0.1.13 dev ${tunnelName(ONE)}`],
  ["a lost IPv6 neighbour", `ip neigh delete fd00:1::13 dev ${tunnelName(ONE)}`],
  ["a lost table", "nft delete table inet weft_overlay"],
  ["a lost rule", "nft flush chain inet weft_overlay raw_prerouting"],
  ["a link's lost program", `${DETACH} ${linkOf({ name: "a1" })}`],
  ["the Engine's chain", "iptables -F DOCKER-USER"],
  ["a host that would route", `sysctl -qw net.ipv4.conf.${bridgeName(ONE)}.forwarding=1`],
];

/** Docker loads the module for some networks, and so do other programs. */
const notByIptables = existsSync("/proc/sys/net/bridge")
  ? false
  : "bridged frames do not come by iptables here: br_netfilter is not loaded";
/** Fields of the frame in a tunnel packet, behind the headers of UDP and VXLAN. `protocol` is that of IPv4. */
const FRAME = { to: "@th,128,48", from: "@th,176,48", type: "@th,224,16", protocol: "@th,312,8" };

/** The time for an answer that must come. */
const ANSWERED_S = 10;

describe("overlay networks", { skip: whyNot() }, () => {
  let lab: Lab;
  let overlays: Overlays;

  before(async () => {
    lab = await Lab.make();
    for (const host of lab.hosts) {
      await inNamespace(host.namespace, ["ip6tables-restore"], ENGINE_RULES_IPV6);

      // Counts packets to tasks that pass the bridges' hooks.
      const bridged =
        "type filter hook prerouting priority -400; ip daddr 10.0.1.11-10.0.1.17 counter;";
      await host.run("nft", `table bridge bridged { chain seen { ${bridged} }; }`);
    }
    overlays = new Overlays(lab);
    overlays.addNetwork(ONE, "10.0.1.0/24", "fd00:1::/64");
    overlays.addNetwork(TWO, "10.0.1.0/24");
    for (const task of TASKS) await overlays.start(task);
    overlays.serve(ONE, [VIP, VIP6], "a1", "c2", "d3");
    overlays.serve(ONE, [EMPTY_VIP]);
    await overlays.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  const ask = (from: string, address: string, more: Partial<Ask> = {}) =>
    overlays.place(from).ask({ protocol: "tcp", address, port: 80, ...more });
  const host = (name: "h1" | "h2" | "h3") => lab.host(name);

  for (const [from, to, address] of [
    ["a1", "b1", "10.0.1.12"],
    ["a1", "c2", "10.0.1.13"],
    ["d3", "a1", "10.0.1.11"],
    ["x1", "y2", "10.0.1.13"],
    ["z3", "x1", "10.0.1.11"],
  ] as const) {
    it(`${from} reaches ${to} at ${address}, which sees its address`, async () => {
      const caller = TASKS.find(({ name }) => name === from)?.addresses[0];
      for (const protocol of ["tcp", "udp"] as const) {
        assert.equal(await ask(from, address, { protocol }), `${to} ${caller}`);
      }
    });
  }

  it("IPv6 works like IPv4, on one host and between hosts", async () => {
    for (const address of ["fd00:1::12", "fd00:1::13", VIP6]) {
      assert.ok(await pings(overlays.place("a1"), address, ANSWERED_S), address);
    }
  });

  it("packets to unknown addresses and broadcasts do not leave their host", async () => {
    const { namespace } = overlays.place("a1");
    const known = TASKS.filter(({ vni }) => vni === ONE).map(
      ({ addresses }) => `${FRAME.to} != ${macInHex(addresses[0])}`,
    );
    const strays = await countTunnelled(
      host("h1"),
      `${FRAME.from} ${macInHex("10.0.1.11")} ${known.join(" ")}`,
    );
    for (const nobody of ["10.0.1.99", "fd00:1::99"]) {
      assert.equal(await pings(overlays.place("a1"), nobody), false);
    }
    await inNamespace(namespace, [
      ...["ip", "neigh", "replace", "10.0.1.77", "lladdr", "02:42:0a:00:01:4d"],
      ...["dev", "eth0", "nud", "permanent"],
    ]);
    assert.equal(await pings(overlays.place("a1"), "10.0.1.77"), false, "an unknown MAC address");
    const broadcast = ["ping", "-b", "-c", "1", "-W", "1", "10.0.1.255"];
    await inNamespace(namespace, broadcast).catch(() => "");
    await inNamespace(namespace, ["ping", "-c", "1", "-W", "1", "224.0.0.1"]).catch(() => "");
    await inNamespace(namespace, ["ping", "-c", "1", "-W", "1", "ff02::1%eth0"]).catch(() => "");
    assert.equal(await strays(), 0);
    const toTask = await countTunnelled(host("h1"), between("10.0.1.11", "10.0.1.13", "icmp"));
    assert.ok(await pings(overlays.place("a1"), "10.0.1.13", ANSWERED_S));
    assert.equal(await toTask(), 1, "the counter counts");
  });

  it("bridged frames still pass iptables, because other programs may need the setting", {
    skip: notByIptables,
  }, async () => {
    for (const setting of ["iptables", "ip6tables"]) {
      const path = `net.bridge.bridge-nf-call-${setting}`;
      assert.equal((await host("h1").run("sysctl", "-n", path)).trim(), "1", path);
    }
  });

  it("a network is isolated from its host and from the hosts' networks", async () => {
    const { namespace } = overlays.place("a1");
    const flows = await host("h1").run("conntrack", "-L");
    assert.doesNotMatch(flows, /src=10\.0\.1\./, "no connection of a network is the host's");
    assert.doesNotMatch(flows, /dport=4789/, "the containers track what the tunnel carries");
    for (const to of [host("h1").address, host("h2").address]) {
      await inNamespace(namespace, ["ip", "route", "replace", `${to}/32`, "dev", "eth0"]);
      assert.equal(await pings(overlays.place("a1"), to), false, to);
    }
    await host("h1").run("ip", "route", "replace", "10.0.1.0/24", "dev", bridgeName(ONE));
    assert.equal(await pings(host("h1").place, "10.0.1.11"), false);
    await host("h1").run("ip", "route", "delete", "10.0.1.0/24", "dev", bridgeName(ONE));
  });

  it("a host can send into a network only as a member", async () => {
    const stranger = await lab.client("stranger", CLIENT);
    const mac = macOf("10.0.1.50");
    const words = (text: string) => text.split(" ");
    const run = (text: string) => inNamespace(stranger.namespace, words(text));
    await run(`ip link add vx type vxlan id ${ONE} dstport 4789 local ${CLIENT} nolearning`);
    await run(`ip link set vx address ${mac} mtu 1450 up`);
    await run("ip addr add 10.0.1.50/24 dev vx");
    const target = macOf("10.0.1.11");
    await run(`ip neigh replace 10.0.1.11 lladdr ${target} dev vx nud permanent`);
    await run(`bridge fdb replace ${target} dev vx dst ${host("h1").address} self permanent`);
    assert.equal(await pings(stranger, "10.0.1.11"), false);

    const view = overlays.view(host("h1"));
    const node = { ...host("h2").node, index: 9, nodeID: "h9", underlayAddress: CLIENT };
    const endpoint = { taskID: "s", address: "10.0.1.50", nodeIndex: 9, state: "live" } as const;
    const networks = view.networks.map((network) => ({
      ...network,
      containers: [...network.containers, endpoint],
    }));
    const peers = [...view.peers, { ...node, overlayAddress: "10.255.0.9" }];
    await host("h1").apply({ ...view, peers, networks });
    assert.ok(await pings(stranger, "10.0.1.11", ANSWERED_S));
    await overlays.apply();
    assert.equal(await pings(stranger, "10.0.1.11"), false);
  });

  it("packets between known addresses skip the bridge's hooks, on one host and between hosts", async () => {
    const before = await bridged(host("h1"));
    for (const protocol of ["tcp", "udp"] as const) {
      assert.equal(await ask("a1", "10.0.1.12", { protocol }), "b1 10.0.1.11");
      assert.equal(await ask("a1", "10.0.1.13", { protocol }), "c2 10.0.1.11");
      assert.equal(await ask("d3", "10.0.1.11", { protocol }), "a1 10.0.1.14");
    }
    assert.equal(await bridged(host("h1")), before);
    await host("h1").run(...DETACH.split(" "), linkOf({ name: "a1" }));
    assert.equal(await ask("a1", "10.0.1.13"), "c2 10.0.1.11");
    assert.ok((await bridged(host("h1"))) > before, "the counter counts");
    await host("h1").audit();
  });

  it("the bridge handles frames with a foreign source address", async () => {
    const { namespace } = overlays.place("b1");
    const address = (mac: string) =>
      inNamespace(namespace, ["ip", "link", "set", "eth0", "address", mac]);
    const before = await bridged(host("h1"));
    await address(macOf("10.0.1.11"));
    await inNamespace(namespace, [
      ...["ip", "neigh", "replace", "10.0.1.13", "lladdr", macOf("10.0.1.13")],
      ...["dev", "eth0", "nud", "permanent"],
    ]);
    await pings(overlays.place("b1"), "10.0.1.13");
    assert.ok((await bridged(host("h1"))) > before);
    await inNamespace(namespace, ["ip", "neigh", "delete", "10.0.1.13", "dev", "eth0"]);
    await address(macOf("10.0.1.12"));
    const settled = await bridged(host("h1"));
    assert.equal(await ask("b1", "10.0.1.13"), "c2 10.0.1.12");
    assert.equal(await bridged(host("h1")), settled);
  });

  it("the sender of a packet that is too long for the tunnel learns its MTU", async () => {
    const { namespace } = overlays.place("a1");
    const port = linkOf({ name: "a1" });
    const setMTU = async (mtu: string) => {
      await host("h1").run("ip", "link", "set", port, "mtu", mtu);
      await inNamespace(namespace, ["ip", "link", "set", "eth0", "mtu", mtu]);
    };
    await setMTU("4000");
    const long = ["ping", "-c", "1", "-W", "1", "-M", "do", "-s", "2000", "10.0.1.13"];
    await assert.rejects(inNamespace(namespace, long));
    assert.match(await inNamespace(namespace, ["ip", "route", "get", "10.0.1.13"]), /mtu 1450\b/);
    await setMTU("1450");
  });

  it("only packets on a host with IPsec policies take the VXLAN device", {
    skip: isLinuxSince(6, 2) ? false : "programs cannot see IPsec policies before Linux 6.2",
  }, async () => {
    const connections = 10;
    const packetsEach = async () => {
      const sent = await countTunnelled(host("h1"), between("10.0.1.11", "10.0.1.13", "tcp"));
      for (let asked = 0; asked < connections; asked++) {
        assert.equal(await ask("a1", "10.0.1.13"), "c2 10.0.1.11");
      }
      return (await sent()) / connections;
    };
    await ask("a1", "10.0.1.13");
    assert.equal(await packetsEach(), 0);
    const policy = ["src", "203.0.113.1", "dst", "203.0.113.2", "dir", "out"];
    await host("h1").run("ip", "xfrm", "policy", "add", ...policy);
    try {
      assert.ok((await packetsEach()) >= 3);
    } finally {
      await host("h1").run("ip", "xfrm", "policy", "delete", ...policy);
    }
  });

  it("a frame from the tunnel never returns into it", async () => {
    const wrong = ["dev", tunnelName(ONE), "dst", host("h1").address, "self", "permanent"];
    await host("h2").run("bridge", "fdb", "replace", macOf("10.0.1.14"), ...wrong);
    const returned = await countTunnelled(host("h1"), between("10.0.1.13", "10.0.1.14", "icmp"));
    assert.equal(await pings(overlays.place("c2"), "10.0.1.14"), false);
    assert.equal(await returned(), 0);
    await host("h2").audit();
    assert.ok(await pings(overlays.place("c2"), "10.0.1.14", ANSWERED_S));
  });

  it("large packets fit: the tunnel and its links have room for the overhead", async () => {
    const bytes = 1_000_000;
    const echo = { call: "echo", protocol: "tcp", address: "10.0.1.13", port: 80, bytes } as const;
    assert.equal(await overlays.place("a1").call(echo), bytes);
    const fits = ["ping", "-c", "1", "-W", `${ANSWERED_S}`, "-M", "do", "-s", "1422", "10.0.1.13"];
    await inNamespace(overlays.place("a1").namespace, fits);
  });

  for (const protocol of ["tcp", "udp"] as const) {
    it(`a virtual IP reaches all live endpoints over ${protocol}, including the client itself`, async () => {
      for (const from of ["b1", "a1", "c2"]) {
        const answers: string[] = [];
        while (answers.length < ASKED) answers.push(await ask(from, VIP, { protocol }));
        const seenAs = TASKS.find(({ name }) => name === from)?.addresses[0];
        assertSpread(
          answers,
          ["a1", "c2", "d3"].map((name) => `${name} ${seenAs}`),
        );
      }
    });
  }

  it("a virtual IP forwards any protocol, such as a ping", async () => {
    assert.ok(await pings(overlays.place("b1"), VIP, ANSWERED_S));
  });

  it("a virtual IP works only on its own network", async () => {
    assert.doesNotMatch(await ask("x1", VIP, { deadlineMs: 500 }), /10\.0\.1/);
  });

  it("a virtual IP without a live endpoint refuses at once", async () => {
    for (const protocol of ["tcp", "udp"] as const) {
      assert.equal(await ask("b1", EMPTY_VIP, { protocol }), "ECONNREFUSED");
    }
  });

  it("a virtual IP answers as soon as its starting endpoint serves", {
    skip: noFastPath(),
  }, async () => {
    overlays.expect(ONE, "10.0.1.6");
    await overlays.apply();
    const begun = await countPackets(
      overlays.place("b1"),
      "output",
      "ip daddr 10.0.1.6 tcp dport 80",
    );
    const asked = ask("b1", "10.0.1.6", { deadlineMs: 20_000 });
    const hasAsked = async () => (await begun()) > 0;
    await until(hasAsked, { what: "the first question" });
    // A datagram is sent once.
    const question = { protocol: "udp", deadlineMs: 20_000 } as const;
    const datagram = ask("b1", "10.0.1.6", question);
    const { namespace } = overlays.place("b1");
    const hasSent = async () => (await inNamespace(namespace, ["ss", "-Hun"])).includes("10.0.1.6");
    await until(hasSent, { what: "the datagram" });
    overlays.serve(ONE, ["10.0.1.6"], "c2");
    await overlays.apply();
    assert.match(await asked, /^c2 /);
    assert.match(await datagram, /^c2 /);
  });

  it("a request to a virtual IP without rules is forwarded as soon as it has them", async () => {
    const from = 5_300;
    assert.equal(
      await ask("b1", "10.0.1.5", { protocol: "udp", from, deadlineMs: 200 }),
      "no answer",
    );
    overlays.serve(ONE, ["10.0.1.5"], "c2");
    await overlays.apply();
    assert.equal(await ask("b1", "10.0.1.5", { protocol: "udp", from }), "c2 10.0.1.12");
  });

  it("a connection that is earlier than its virtual IP succeeds, and no other container gets its first SYN", async () => {
    const addresses = ["10.0.1.18", "fd00:1::18"];
    const early = await overlays.start({ name: "early1", host: "h1", vni: ONE, addresses });
    // The kernel would give up on a neighbour after three seconds, and a busy machine may take longer.
    const patience = ["ipv4", "ipv6"].map((ip) => `net.${ip}.neigh.eth0.mcast_solicit=600`);
    await inNamespace(early.namespace, ["sysctl", "-qw", ...patience]);
    const strays = `chain own { type filter hook ingress device eth0 priority 0; ether saddr ${macOf("10.0.1.18")} tcp dport 80 counter; }`;
    const sibling = overlays.place("a1").namespace;
    await inNamespace(sibling, ["nft", `table netdev strays { ${strays}; }`]);
    // At first the container has no rules at all. Then it lacks only this virtual IP, as if it had joined another network.
    for (const virtualIPs of [
      ["10.0.1.7", "fd00:1::7"],
      ["10.0.1.8", "fd00:1::8"],
    ]) {
      const asked = Promise.all(virtualIPs.map((address) => ask("early1", address)));
      const areQueued = async () => {
        const listed = await inNamespace(
          early.namespace,
          "ip neigh show nud incomplete".split(" "),
        );
        return virtualIPs.every((address) => listed.includes(`${address} `));
      };
      await until(areQueued, { what: "the SYNs to wait for their neighbours" });
      overlays.serve(ONE, virtualIPs, "c2");
      await overlays.apply();
      assert.deepEqual(await asked, ["c2 10.0.1.18", "c2 fd00:1::18"]);
    }
    assert.match(await inNamespace(sibling, ["nft", "list table netdev strays"]), /packets 0 /);
    await overlays.end("early1");
    await overlays.apply();
  });

  it("a draining endpoint keeps its connections and gets no new ones, and a removed one resets them", async () => {
    const client = overlays.place("b1");
    const udp = { protocol: "udp", from: 5_301 } as const;
    overlays.serve(ONE, [MOVING_VIP], "e2");
    await overlays.apply();
    const kept = {
      call: "open",
      name: "kept",
      protocol: "tcp",
      address: MOVING_VIP,
      port: 80,
    } as const;
    assert.match(String(await client.call(kept)), /^e2 /);
    assert.equal(await ask("b1", MOVING_VIP, udp), "e2 10.0.1.12");

    overlays.serve(ONE, [MOVING_VIP], "e2:draining", "f3");
    await overlays.apply();
    assert.equal(await ask("b1", MOVING_VIP, udp), "f3 10.0.1.12", "a flow is balanced afresh");
    for (let asked = 0; asked < 10; asked++) {
      assert.equal(await ask("b1", MOVING_VIP), "f3 10.0.1.12");
    }
    assert.match(String(await client.call({ call: "say", name: "kept" })), /^e2 /);

    const ended = client.call({ call: "ended", name: "kept" });
    overlays.serve(ONE, [MOVING_VIP], "f3");
    await overlays.apply();
    assert.equal(await ended, "ECONNRESET");
  });

  for (const [family, virtualIP, port] of [
    ["IPv4", MOVING_VIP, 5_302],
    ["IPv6", MOVING_VIP6, 5_303],
  ] as const) {
    it(`an idle client's connection is reset when its endpoint is gone, over ${family}`, async () => {
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "e2");
      await overlays.apply();
      const client = overlays.place("b1");
      const idle = {
        name: `idle ${family}`,
        protocol: "tcp",
        address: virtualIP,
        port: 80,
      } as const;
      assert.match(String(await client.call({ call: "open", ...idle })), /^e2 /);
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "f3");
      const ended = client.call({ call: "ended", name: idle.name });
      await overlays.apply();
      assert.equal(await ended, "ECONNRESET");
    });

    it(`a UDP flow over ${family} moves at once, and late answers of the old task come from the virtual IP`, async () => {
      await overlays.place("e2").call({ call: "serveHeld", name: "e2", port });
      await overlays.place("f3").call({ call: "serve", name: "f3", port });
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "e2");
      await overlays.apply();
      const client = overlays.place("b1");
      const held = `held ${family}`;
      const asked = client.call({
        call: "askTwice",
        name: held,
        protocol: "udp",
        address: virtualIP,
        port,
      });
      const listing = ["conntrack", "-L", "-f", family.toLowerCase(), "-p", "udp"];
      const ofPort = [...listing, "--orig-port-dst", `${port}`];
      const forwarded = async () =>
        /=(10\.0\.1\.15|fd00:1::15) /.test(await inNamespace(client.namespace, ofPort));
      await until(forwarded, { what: "the datagram to be forwarded" });
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "e2:draining", "f3");
      await overlays.apply();
      await client.call({ call: "sayAgain", name: held });
      await overlays.place("e2").call({ call: "answerHeld", datagrams: 1 });
      const own = family === "IPv4" ? "10.0.1.12" : "fd00:1::12";
      assert.deepEqual(((await asked) as string[]).toSorted(), ["e2 late", `f3 ${own}`]);
    });

    it(`a task answers from its own address to the port of a forgotten UDP flow over ${family}`, async () => {
      const udp = { protocol: "udp", from: port } as const;
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "e2");
      await overlays.apply();
      assert.match(await ask("b1", virtualIP, udp), /^e2 /);
      overlays.serve(ONE, [MOVING_VIP, MOVING_VIP6], "e2:draining", "f3");
      await overlays.apply();
      assert.match(await ask("b1", family === "IPv4" ? "10.0.1.15" : "fd00:1::15", udp), /^e2 /);
    });
  }

  it("a task that does not listen yet delays its clients, and one that never listens refuses them", async () => {
    overlays.serve(ONE, [MOVING_VIP], "e2");
    await overlays.apply();
    const server = overlays.place("e2");
    const refusals = await countPackets(server, "output", "tcp sport 99 tcp flags & rst == rst");
    const question = {
      protocol: "tcp",
      address: MOVING_VIP,
      port: 99,
      deadlineMs: 60_000,
    } as const;
    const asked = await askOnce(overlays.place("b1"), question);
    const refused = async () => (await refusals()) > 0;
    await until(refused, { what: "the first refusal" });
    await server.call({ call: "serve", name: "e2", port: 99 });
    await asked[Symbol.asyncDispose]();
    assert.equal(await asked.answer, "e2 10.0.1.12");
    assert.equal(await ask("b1", MOVING_VIP, { port: 98, deadlineMs: 20_000 }), "ECONNREFUSED");
  });

  it("a UDP client is not refused when its task stops reading, and reaches another one", async () => {
    const question = { protocol: "udp", port: 97 } as const;
    assert.equal(await ask("b1", MOVING_VIP, { ...question, deadlineMs: 500 }), "no answer");
    await overlays.place("a1").call({ call: "serve", name: "a1", port: 97 });
    overlays.serve(ONE, [MOVING_VIP], "a1");
    await overlays.apply();
    assert.equal(await ask("b1", MOVING_VIP, question), "a1 10.0.1.12");
  });

  it("no request is lost while endpoints are added, drained and removed", async () => {
    const client = overlays.place("b1");
    overlays.serve(ONE, [MOVING_VIP], "a1");
    await overlays.apply();
    await client.call({
      call: "load",
      protocol: "tcp",
      address: MOVING_VIP,
      port: 80,
      deadlineMs: 20_000,
    });
    for (let round = 0; round < 5; round++) {
      for (const tasks of [["a1", "c2"], ["a1", "c2", "d3"], ["a1", "d3"], ["a1"]]) {
        overlays.serve(ONE, [MOVING_VIP], ...tasks);
        await overlays.apply();
        await client.call({ call: "moreLoad", requests: 2 });
      }
    }
    assert.deepEqual(await client.call({ call: "endLoad" }), []);
  });

  it("a second apply and a restarted daemon change nothing", async () => {
    await overlays.apply();
    assert.deepEqual(await overlays.apply(), [0, 0, 0]);
    for (const one of lab.hosts) await one.killDaemon();
    assert.match(await ask("b1", VIP), / 10\.0\.1\.12$/, "nobody is needed for packets to pass");
    const before = await host("h1").fingerprint();
    assert.deepEqual(await overlays.apply(), [0, 0, 0]);
    assert.equal(await host("h1").fingerprint(), before);
  });

  it("a container that is replaced without a running daemon is reachable, and uses the fast path with the next one", async () => {
    const place = { host: "h2", vni: ONE, addresses: ["10.0.1.17", "fd00:1::17"] } as const;
    await overlays.start({ name: "g2", ...place });
    await overlays.apply();
    assert.equal(await ask("a1", "10.0.1.17"), "g2 10.0.1.11");
    await host("h2").killDaemon();
    await overlays.end("g2");
    await overlays.start({ name: "i2", ...place });
    assert.equal(await ask("a1", "10.0.1.17"), "i2 10.0.1.11");
    await overlays.apply();
    const before = await bridged(host("h2"));
    assert.equal(await ask("a1", "10.0.1.17"), "i2 10.0.1.11");
    assert.equal(await ask("e2", "10.0.1.17"), "i2 10.0.1.15");
    await assertFastSince(host("h2"), before);
  });

  for (const [what, damage] of DAMAGES) {
    it(`the datapath repairs ${what}`, async () => {
      await overlays.apply();
      await host("h1").run(...damage.split(" "));
      const said = await host("h1").audit();
      assert.notDeepEqual(said, []);
      assert.deepEqual(await host("h1").audit(), [], said.join("; "));
      const before = await bridged(host("h1"));
      assert.equal(await ask("a1", "10.0.1.12"), "b1 10.0.1.11");
      assert.equal(await ask("a1", "10.0.1.13"), "c2 10.0.1.11");
      await assertFastSince(host("h1"), before);
      assert.ok(await pings(overlays.place("a1"), "fd00:1::13", ANSWERED_S));
    });
  }

  it("a container's start and end cause no audit, and damage that looks like them does", async () => {
    const [one, port] = [host("h1"), linkOf({ name: "a1" })];
    const shown = () => one.run("bridge", "-details", "link", "show", "dev", port);
    const sound = await shown();
    await one.watch();
    const vni = 4_200;
    overlays.addNetwork(vni, "10.0.9.0/24");
    const start = async () => {
      await overlays.start({ name: "n1", host: "h1", vni, addresses: ["10.0.9.1"] });
      await overlays.start({ name: "n2", host: "h2", vni, addresses: ["10.0.9.2"] });
      await overlays.apply();
    };
    const end = (name: string) => async () => {
      await overlays.end(name);
      if (name === "n1") overlays.networks.delete(vni);
      await overlays.apply();
    };
    for (const step of [start, end("n2"), end("n1")]) assert.equal(await one.auditsOf(step), 0);
    for (const damage of [
      `bridge link set dev ${port} learning on`,
      `ip link set ${port} master ${bridgeName(TWO)}`,
    ]) {
      await one.rest();
      await one.run(...damage.split(" "));
      await until(async () => (await shown()) === sound, { what: `the repair of ${damage}` });
    }
    await one.killDaemon();
    await overlays.apply();
  });

  it("a node that leaves a network or the cluster keeps nothing of it", async () => {
    const three = host("h3");
    const view = overlays.view(three);
    const networks = view.networks.filter(({ vni }) => vni !== TWO);
    await three.run("ip", "link", "delete", linkOf({ name: "z3" }));
    const overlayLinks = view.overlayLinks.filter(({ vni }) => vni !== TWO);
    await three.apply({ ...view, networks, overlayLinks });
    const left = await three.run("ip", "-o", "link", "show");
    assert.doesNotMatch(left, new RegExp(`${bridgeName(TWO)}|${tunnelName(TWO)}`));
    assert.match(left, new RegExp(bridgeName(ONE)));

    await three.reset();
    assert.doesNotMatch(await three.run("ip", "-o", "link", "show"), /\bw[box][0-9a-f]{6}/);
    assert.doesNotMatch(await three.run("nft", "list", "tables"), /weft/);
    assert.doesNotMatch(await three.run("iptables", "-S"), /weft/);
    assert.doesNotMatch(await three.run("ip6tables", "-S"), /weft/);
  });
});

/** Whether an answer comes within this time. Silence always takes all of it. */
async function pings(from: Place, address: string, seconds = 1): Promise<boolean> {
  const ping = ["ping", "-c", "1", "-W", `${seconds}`, address];
  return await inNamespace(from.namespace, ping).then(
    () => true,
    () => false,
  );
}

/** The number of packets to tasks that have passed the hooks of this host's bridges. */
async function bridged(host: Host): Promise<number> {
  const listed = await host.run("nft", "list", "table", "bridge", "bridged");
  return Number(/packets (\d+)/.exec(listed)?.[1]);
}

/** All packets since that count of `bridged` have taken the fast path. */
async function assertFastSince(host: Host, before: number): Promise<void> {
  assert.equal(await bridged(host), before);
}

/** Counts the tunnel packets that this host sends with such a frame. */
function countTunnelled(host: Host, frames: string): Promise<() => Promise<number>> {
  return countPackets(host, "output", `udp dport 4789 ${frames}`);
}

/** Selects the frames of one protocol from one task to another. */
function between(from: string, to: string, protocol: "icmp" | "tcp"): string {
  const ends = `${FRAME.from} ${macInHex(from)} ${FRAME.to} ${macInHex(to)}`;
  return `${ends} ${FRAME.type} 0x0800 ${FRAME.protocol} ${{ icmp: 1, tcp: 6 }[protocol]}`;
}

function macInHex(address: string): string {
  return `0x${macOf(address).replaceAll(":", "")}`;
}
