/** A running mesh: restarts of the daemon, changes, damage, access limits and reset. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../src/lab/until.ts";
import { NFT_FROM_STDIN } from "../support/nft-input.ts";
import { CLIENT, inNamespace, Lab, type Place, whyNot } from "./datapath/lab.ts";
import { Mesh } from "./datapath/mesh.ts";

const H1 = "192.168.99.100";
const H2 = "192.168.99.101";
const H3 = "192.168.99.102";
const B2 = "10.255.0.11";
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: B2 },
  { name: "c3", host: "h3", address: "10.255.0.12" },
  // For services that drain, fail and move.
  { name: "d2", host: "h2", address: "10.255.0.21" },
  { name: "e3", host: "h3", address: "10.255.0.22" },
  // Ends while its host has no daemon.
  { name: "f1", host: "h1", address: "10.255.0.23" },
] as const;
const WEB = 8080;
const OTHER = 8081;
const DRAINED = 8082;
const SILENT = 8083;
const LATE = 8084;
const TAKEN = 8085;
const LIMITED = 8086;
const ENDED = 8087;
/** The time in which a client must not be answered. */
const SILENT_MS = 2_000;
/** The maximum for TCP and UDP: verdicts, endpoints, chains with their rules, and deletions in conntrack. */
const COMMANDS_OF_ONE_SERVICE = 16;

describe("a running mesh", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  let untouched: string;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    client = await lab.client("client", CLIENT);
    untouched = await lab.host("h3").run("iptables-save");
    await mesh.startTasks();
    mesh.publish(WEB, ["a1", "b2", "c3"]);
    mesh.publish(OTHER, ["b2"]);
    mesh.publish(ENDED, ["f1"]);
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("does not change for an equal view", async () => {
    assert.deepEqual(await mesh.apply(), [0, 0, 0]);
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
  });

  it("loses no request when the daemon is killed and starts again", async () => {
    const host = lab.host("h1");
    const before = await host.fingerprint();
    await client.call({ call: "load", protocol: "tcp", address: H1, port: WEB });
    for (let kill = 0; kill < 3; kill++) {
      await host.killDaemon();
      await client.call({ call: "moreLoad", requests: 40 });
      host.startDaemon();
      assert.equal((await host.apply(mesh.view(host))).changes, 0);
    }
    assert.deepEqual(await client.call({ call: "endLoad" }), []);
    assert.deepEqual((await host.fingerprint()).split("\n"), before.split("\n"));
  });

  it("has a few commands for one changed service", async () => {
    mesh.publish(OTHER, ["b2", "c3"]);
    for (const changes of await mesh.apply()) {
      assert(changes > 0 && changes <= COMMANDS_OF_ONE_SERVICE, `${changes} commands`);
    }
    mesh.publish(OTHER, ["b2"]);
    await mesh.apply();
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
  });

  it("lets a draining task finish its connections and gives it no new ones", async () => {
    mesh.publish(DRAINED, ["d2"]);
    await mesh.apply();
    const ask = { protocol: "tcp", address: H1, port: DRAINED } as const;
    const first = await client.call({ call: "open", name: "kept", ...ask });
    mesh.publish(DRAINED, ["d2:draining", "e3"]);
    await mesh.apply();
    assert.equal(await client.call({ call: "say", name: "kept" }), first);
    for (let asked = 0; asked < 10; asked++) assert.equal(await client.ask(ask), `e3 ${CLIENT}`);
  });

  it("selects a new task for the next datagram if the old one drains or is gone", async () => {
    const ask = { protocol: "udp", address: H1, port: DRAINED, from: 40_100 } as const;
    mesh.publish(DRAINED, ["d2"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `d2 ${CLIENT}`);
    mesh.publish(DRAINED, ["d2:draining", "e3"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `e3 ${CLIENT}`);
    mesh.publish(DRAINED, ["a1"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `a1 ${CLIENT}`);
  });

  it("selects a new task for a retransmitted SYN if the old one is gone", async () => {
    await silence("e3");
    mesh.publish(SILENT, ["e3"]);
    await mesh.apply();
    // A SYN is retransmitted after 1, 3 and 7 seconds.
    const ask = { protocol: "tcp", address: H1, port: SILENT, deadlineMs: 60_000 } as const;
    const answer = client.ask(ask);
    await untilUnanswered(ask.port);
    mesh.publish(SILENT, ["b2"]);
    await mesh.apply();
    assert.equal(await answer, `b2 ${CLIENT}`);
    await inNamespace(mesh.place("e3").namespace, ["iptables", "-F"]);
  });

  it("does so too if the task ended without a running daemon", async () => {
    const host = lab.host("h1");
    await silence("f1");
    const ask = { protocol: "tcp", address: H1, port: ENDED, deadlineMs: 60_000 } as const;
    const answer = client.ask(ask);
    await untilUnanswered(ask.port);
    await host.killDaemon();
    await host.run("ip", "link", "del", "wvf1");
    host.startDaemon();
    mesh.publish(ENDED, ["b2"]);
    await mesh.apply();
    assert.equal(await answer, `b2 ${CLIENT}`);
  });

  /** Makes the task drop all packets. */
  async function silence(task: string): Promise<void> {
    const rules = "*filter\n-A INPUT -i eth0 -j DROP\nCOMMIT\n";
    await inNamespace(mesh.place(task).namespace, ["iptables-restore"], rules);
  }

  async function untilUnanswered(port: number): Promise<void> {
    const list = ["conntrack", "-L", "-p", "tcp", "-d", H1, "--orig-port-dst", `${port}`];
    const isThere = async () => (await lab.host("h1").run(...list)).includes("SYN_SENT");
    await until(isThere, { what: `an unanswered SYN to port ${port}` });
  }

  it("moves UDP clients of a local process when the mesh gets its port", async () => {
    const host = lab.host("h1");
    await host.place.call({ call: "serve", name: "process", port: LATE });
    const ask = { protocol: "udp", address: H1, port: LATE, from: 40_200 } as const;
    assert.equal(await client.ask(ask), `process ${CLIENT}`);
    mesh.publish(LATE, ["b2"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
  });

  it("keeps a local process's connection when the mesh gets its port", async () => {
    const host = lab.host("h1");
    await host.place.call({ call: "serve", name: "process", port: TAKEN });
    const ask = { protocol: "tcp", address: H1, port: TAKEN } as const;
    const before = await client.call({ call: "open", name: "old", ...ask });
    mesh.publish(TAKEN, []);
    await mesh.apply();
    assert.equal(await client.call({ call: "say", name: "old" }), before);
    assert.equal(await client.ask(ask), "ECONNREFUSED");
  });

  it("carries large payloads both ways", async () => {
    const bytes = 1_000_000;
    const ask = { call: "echo", protocol: "tcp", port: OTHER, bytes } as const;
    assert.equal(await client.call({ ...ask, address: H1 }), bytes);
    assert.equal(await lab.host("h1").place.call({ ...ask, address: "127.0.0.1" }), bytes);
  });

  it("keeps other programs' bits of the mark", async () => {
    const [host, from] = [lab.host("h2"), 40_300];
    const rules = `table inet other {
      chain marks { type filter hook prerouting priority -160; iifname "wv*" meta mark set 0x80000401; }
      chain seen { type filter hook postrouting priority 200; oifname "weft0" tcp dport ${from} meta mark & 0x8000ffff == 0x80000401 counter; }
    }`;
    await inNamespace(host.namespace, NFT_FROM_STDIN, rules);
    const answer = await client.ask({ protocol: "tcp", address: H1, port: OTHER, from });
    const seen = await host.run("nft", "list", "chain", "inet", "other", "seen");
    await host.run("nft", "delete", "table", "inet", "other");
    assert.equal(answer, `b2 ${CLIENT}`);
    assert.match(seen, /counter packets [1-9]/);
  });

  it("applies a port's allowed networks and addresses", async () => {
    const tcp = { protocol: "tcp", address: H1, port: LIMITED } as const;
    const udp = { ...tcp, protocol: "udp" } as const;
    const host = lab.host("h1").place;
    const asked = async () => [
      await client.ask(tcp),
      await client.ask(udp),
      await host.ask({ ...tcp, address: "127.0.0.1" }),
      await client.ask({ ...tcp, address: H2 }),
    ];
    const [forwarded, local] = [`b2 ${CLIENT}`, "b2 10.255.0.2"];
    const refused = "ECONNREFUSED";
    const rows = [
      [
        { allowedSources: ["192.168.99.192/26", "10.1.2.3"] },
        [forwarded, forwarded, local, forwarded],
      ],
      [{ allowedSources: ["192.168.0.0/24"] }, [refused, refused, local, refused]],
      [{ boundTo: [H1] }, [forwarded, forwarded, refused, refused]],
      [
        { boundTo: ["192.168.99.100/30"], allowedSources: [CLIENT] },
        [forwarded, forwarded, refused, forwarded],
      ],
      [{ boundTo: ["127.0.0.0/8"] }, [refused, refused, local, refused]],
      [{}, [forwarded, forwarded, local, forwarded]],
    ] as const;
    for (const [limits, answers] of rows) {
      mesh.publish(LIMITED, ["b2"]);
      mesh.limit(LIMITED, limits);
      await mesh.apply();
      for (const each of lab.hosts) assert.deepEqual(await each.audit(), []);
      assert.deepEqual(await asked(), answers, JSON.stringify(limits));
    }
    mesh.services.delete(LIMITED);
    await mesh.apply();
  });

  it("passes a user's own chain before DNAT, and does not change it", async () => {
    const host = lab.host("h1");
    const chain = `table inet mine { chain published { type filter hook prerouting priority -120; ip saddr ${CLIENT} tcp dport ${OTHER} drop; }; }`;
    await inNamespace(host.namespace, NFT_FROM_STDIN, chain);
    const ask = { protocol: "tcp", address: H1, port: OTHER } as const;
    assert.equal(await client.ask({ ...ask, deadlineMs: SILENT_MS }), "no answer");
    await mesh.apply();
    assert.deepEqual(await host.audit(), []);
    assert.match(
      await host.run("nft", "list", "table", "inet", "mine"),
      /priority mangle \+ 30|-120/,
    );
    assert.equal(await client.ask({ ...ask, address: H2 }), `b2 ${CLIENT}`);
    await host.run("nft", "delete", "table", "inet", "mine");
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
  });

  it("drops packets that are routed directly to a task", async () => {
    await inNamespace(client.namespace, ["ip", "route", "add", B2, "via", H2]);
    const answer = await client.ask({
      protocol: "tcp",
      address: B2,
      port: 80,
      deadlineMs: SILENT_MS,
    });
    await inNamespace(client.namespace, ["ip", "route", "del", B2]);
    assert.equal(answer, "no answer");
  });

  it("drops tunnel packets from a host that is no member", async () => {
    const mac = "02:42:0a:ff:00:03";
    for (const command of [
      `link add vx type vxlan id 4096 dstport 4789 local ${CLIENT} remote ${H2} noudpcsum`,
      "addr add 10.255.0.12/32 dev vx",
      // With an IPv6 address, the device would send packets of its own.
      "link set vx addrgenmode none",
      "link set vx up",
      `neigh replace ${B2} lladdr ${mac} dev vx`,
      `route add ${B2} dev vx`,
    ]) {
      await inNamespace(client.namespace, ["ip", ...command.split(" ")]);
    }
    const send = { call: "send", protocol: "udp", address: B2, port: 80, times: 3 } as const;
    const served = async () => Number(await mesh.place("b2").call({ call: "served" }));
    const before = await served();
    await client.call(send);
    assert.equal(await served(), before);
    // The rules leave packets without the flag for a VNI to the kernel's VXLAN.
    const onPort = (hook: string, action: string) =>
      `table ip flag { chain c { type filter hook ${hook} priority 400; udp dport 4789 ${action}; }; }`;
    await inNamespace(client.namespace, ["nft", onPort("output", "@th,64,8 set 4")]);
    await lab.host("h2").run("nft", onPort("input", `ip saddr ${CLIENT} counter`));
    await client.call(send);
    assert.match(await lab.host("h2").run("nft", "list", "table", "ip", "flag"), /packets 3 /);
    assert.equal(await served(), before);
    await inNamespace(client.namespace, ["nft", "delete table ip flag"]);
    await lab.host("h2").run("nft", "delete table ip flag");
    // The same packets arrive as soon as their sender is a member.
    const element = ["element", "inet", "weft", "peers", `{ ${CLIENT} }`];
    await lab.host("h2").run("nft", "add", ...element);
    await client.call(send);
    await until(async () => (await served()) === before + 3, { what: "the packets to be served" });
    assert.deepEqual(await lab.host("h2").audit(), [`peers had the unexpected elements ${CLIENT}`]);
    // A member does not forward such packets under its own address either.
    const asH1 = `type nat hook postrouting priority srcnat; ip saddr ${CLIENT} masquerade`;
    await lab.host("h1").run("nft", `table ip lent { chain outgoing { ${asH1}; }; }`);
    const forwarded = ["DOCKER-USER", "-s", CLIENT, "-j", "ACCEPT"];
    await lab.host("h1").run("iptables", "-I", ...forwarded);
    await inNamespace(client.namespace, ["ip", "route", "add", H2, "via", H1]);
    const known = await served();
    await client.call(send);
    assert.equal(await served(), known);
    await lab.host("h1").run("nft", "flush", "chain", "inet", "weft", "in_our_name");
    await client.call(send);
    await until(async () => (await served()) === known + 3, { what: "what h1 has lent its name" });
    await inNamespace(client.namespace, ["ip", "route", "del", H2]);
    await inNamespace(client.namespace, ["ip", "link", "del", "vx"]);
    await lab.host("h1").run("iptables", "-D", ...forwarded);
    await lab.host("h1").run("nft", "delete", "table", "ip", "lent");
    await lab.host("h1").audit();
  });

  it("removes a member, and adds it again", async () => {
    const host = lab.host("h1");
    const before = await host.fingerprint();
    mesh.absent.add("h3");
    await mesh.apply();
    const without = await host.fingerprint();
    assert.doesNotMatch(without, /10\.255\.0\.4|02:42:0a:ff:00:04|via 10\.255\.0\.4/);
    assert.deepEqual(await host.audit(), []);
    for (let asked = 0; asked < 10; asked++) {
      const answer = await client.ask({ protocol: "tcp", address: H1, port: WEB });
      assert.match(answer, /^(a1|b2) /);
    }
    mesh.absent.clear();
    await mesh.apply();
    assert.deepEqual(shownOf(await host.fingerprint()), shownOf(before));
    assert.deepEqual(await host.audit(), []);
  });

  it("sends no reply to the LAN after the client's entry node has left", async () => {
    const [host, from] = [lab.host("h2"), 40_400];
    const ofTask = `ip saddr ${B2} tcp dport ${from} tcp flags fin counter`;
    const rules = `table inet watch {
      chain sent { type filter hook prerouting priority -400; ${ofTask}; }
      chain leaked { type filter hook postrouting priority 400; oifname "eth0" ${ofTask}; }
    }`;
    const counted = (chain: string) => host.run("nft", "list", "chain", "inet", "watch", chain);
    await client.call({
      call: "open",
      name: "left",
      protocol: "tcp",
      address: H3,
      port: OTHER,
      from,
    });
    mesh.absent.add("h3");
    await mesh.apply();
    await inNamespace(host.namespace, NFT_FROM_STDIN, rules);
    await mesh.place("b2").call({ call: "closeServed" });
    await until(async () => /packets [1-9]/.test(await counted("sent")), {
      what: "the task's FIN",
    });
    const leaked = await counted("leaked");
    await host.run("nft", "delete", "table", "inet", "watch");
    mesh.absent.clear();
    await mesh.apply();
    assert.match(leaked, /packets 0 /);
  });

  it("makes its link again with a new VNI", async () => {
    mesh.vni = 4097;
    await mesh.apply();
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
    const ask = { protocol: "tcp", address: H1, port: OTHER } as const;
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
    mesh.vni = 4096;
    await mesh.apply();
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
  });

  it("follows the uplink's MTU", async () => {
    const host = lab.host("h1");
    await host.run("ip", "link", "set", "eth0", "mtu", "1400");
    assert.match((await host.audit()).join("\n"), /link weft0 had another address, MTU/);
    assert.match(await host.run("ip", "link", "show", "weft0"), /mtu 1350/);
    await host.run("ip", "link", "set", "eth0", "mtu", "1500");
    await host.audit();
    assert.match(await host.run("ip", "link", "show", "weft0"), /mtu 1450/);
  });

  const DAMAGES: readonly (readonly [what: string, command: string, found: RegExp])[] = [
    ["its table", "nft delete table inet weft", /table inet weft was missing/],
    ["everybody's rules", "nft flush ruleset", /table inet weft was missing/],
    [
      "a chain's rules",
      "nft flush chain inet weft nat_prerouting",
      /rules of chain nat_prerouting/,
    ],
    ["an element", "nft flush map inet weft senders", /senders lacked/],
    ["its link", "ip link del weft0", /link weft0 was missing/],
    ["a route", `ip route del ${B2}`, /route 10.255.0.11 via 10.255.0.3 dev weft0 was missing/],
    ["its rule", "ip rule del priority 999", /routing rule for table 9338000/],
    [
      "its order: a surplus routing rule",
      "ip rule add priority 1000 from 10.255.0.0/16 fwmark 0x40000000/0x40000000 lookup 9338 protocol 147",
      /routing rule for table 9338 was unexpected/,
    ],
    ["a neighbour", "ip neigh flush dev weft0 nud permanent", /neighbour 10.255.0.3 was missing/],
    ["an entry", `bridge fdb del 02:42:0a:ff:00:03 dev weft0 dst ${H2}`, /forwarding entry/],
    ["the link's state", "ip link set weft0 down", /link weft0 was down/],
    ["a setting", "sysctl -qw net.ipv4.conf.wva1.route_localnet=0", /route_localnet was 0/],
    ["forwarding", "sysctl -qw net.ipv4.ip_forward=0", /ip_forward was 0 instead of 1/],
    [
      "a task's route",
      "ip route del 10.255.0.10",
      /route 10.255.0.10 via 10.255.0.10 dev wva1 was missing/,
    ],
  ];
  for (const [what, command, found] of DAMAGES) {
    it(`repairs the loss of ${what}`, async () => {
      const host = lab.host("h1");
      await host.run(...command.split(" "));
      const drifts = await host.audit();
      assert.match(drifts.join("\n"), found);
      assert.deepEqual(await host.audit(), []);
      const ask = { protocol: "tcp", port: OTHER } as const;
      assert.equal(await host.place.ask({ ...ask, address: "127.0.0.1" }), "b2 10.255.0.2");
      assert.equal(await mesh.place("b2").ask({ ...ask, address: H1 }), "b2 10.255.0.2");
    });
  }

  it("repairs the Engine's chain after its restart", async () => {
    const host = lab.host("h3");
    await host.run("iptables", "-F", "DOCKER-USER");
    await host.run("iptables", "-A", "DOCKER-USER", "-j", "RETURN");
    assert.deepEqual(await host.audit(), ["DOCKER-USER lacked -i wb+ -o wb+ -j ACCEPT"]);
    assert.deepEqual(await host.audit(), []);
    const rules = await host.run("iptables", "-S", "DOCKER-USER");
    assert.match(rules.trim().split("\n").at(-1) ?? "", /-j RETURN$/);
  });

  it("fills a chain that an Engine has made again, without reporting damage", async () => {
    const host = lab.host("h3");
    const rules = await host.run("iptables-save", "-t", "filter");
    await host.run("iptables", "-F");
    await host.run("iptables", "-X", "DOCKER-USER");
    await host.audit();
    await host.run("iptables", "-N", "DOCKER-USER");
    assert.deepEqual(await host.audit(), []);
    assert.match(await host.run("iptables", "-S", "WEFT-FORWARD"), /-i weft0 -j ACCEPT/);
    await inNamespace(host.namespace, ["iptables-restore"], rules);
    assert.deepEqual(await host.audit(), []);
  });

  it("answers clients while the Engine moves its own rule, as for each new network", async () => {
    const host = lab.host("h3");
    const own = ["FORWARD", "-j", "DOCKER-USER"];
    await host.run("iptables", "-D", ...own);
    const answer = await client.ask({ protocol: "tcp", address: H3, port: OTHER });
    await host.run("iptables", "-I", ...own);
    assert.equal(answer, `b2 ${CLIENT}`);
    assert.deepEqual(await host.audit(), []);
  });

  it("repairs the jump to its own chain", async () => {
    const host = lab.host("h3");
    const rules = await host.run("iptables-save", "-t", "filter");
    await host.run("iptables", "-F", "FORWARD");
    assert.deepEqual(await host.audit(), ["FORWARD lacked -j WEFT-FORWARD"]);
    assert.deepEqual(await host.audit(), []);
    await inNamespace(host.namespace, ["iptables-restore"], rules);
    assert.deepEqual(await host.audit(), []);
  });

  it("reports a problem of the host that it cannot repair", async () => {
    const host = lab.host("h3");
    const rules = await host.run("iptables-save", "-t", "filter");
    await host.run("iptables", "-F");
    for (const chain of ["DOCKER", "DOCKER-USER"]) await host.run("iptables", "-X", chain);
    await host.audit();
    const { problems } = await host.apply(mesh.view(host));
    assert.match(problems.join(), /FORWARD policy DROP.*start the Docker Engine again/);
    await inNamespace(host.namespace, ["iptables-restore"], rules);
    await host.audit();
    assert.deepEqual((await host.apply(mesh.view(host))).problems, []);
  });

  it("is applied after another program has deleted its table", async () => {
    const host = lab.host("h3");
    await host.run("nft", "delete", "table", "inet", "weft");
    mesh.publish(OTHER, ["b2", "a1"]);
    await mesh.apply();
    assert.deepEqual(await host.audit(), []);
  });

  it("repairs a flush at once, and no request is lost", async () => {
    const host = lab.host("h1");
    await host.watch();
    const ask = { protocol: "tcp", address: H1, port: WEB } as const;
    const before = await client.call({ call: "open", name: "through-flush", ...ask });
    await host.run("nft", "delete", "table", "inet", "weft");
    const hasTable = async () => (await host.run("nft", "list", "tables")).includes("inet weft");
    await until(hasTable, { what: "the table", intervalMs: 5 });
    assert.equal(await client.call({ call: "say", name: "through-flush" }), before);
    assert.match(await client.ask(ask), new RegExp(` ${CLIENT}$`));
  });

  it("leaves nothing behind after a reset, and does not change other programs' state", async () => {
    const h1 = lab.host("h1");
    await h1.run("ip", "link", "add", "lan", "type", "bridge");
    await h1.run(
      "ip",
      "link",
      "add",
      "work0",
      "master",
      "lan",
      "type",
      "veth",
      "peer",
      "name",
      "w0",
    );
    await h1.run("ip", "link", "add", "wvpn0", "type", "veth", "peer", "name", "w1");
    for (const host of lab.hosts) await host.reset();
    // Each command fails if the link is gone.
    for (const link of ["work0", "wvpn0", "lan"]) await h1.run("ip", "link", "delete", link);
    for (const host of lab.hosts) {
      const left = await host.fingerprint();
      assert.doesNotMatch(left, /weft|wv|(table|lookup) 9338|proto 147|10\.255\.0/);
    }
    const rules = await lab.host("h3").run("iptables-save");
    assert.equal(withoutComments(rules), withoutComments(untouched));
    assert.equal(
      await lab
        .host("h1")
        .audit()
        .then((drifts) => drifts.length),
      0,
    );
  });
});

/** Without handles and order, which may change. */
function shownOf(fingerprint: string): Set<string> {
  const lines = fingerprint.split("\n").map((line) => line.replace(/ # handle \d+$/, ""));
  return new Set(lines.filter((line) => !line.includes("elements") && !/[,}]$/.test(line)));
}

/** iptables-save adds the time. */
function withoutComments(saved: string): string {
  const lines = saved.split("\n").filter((line) => !line.startsWith("#"));
  return lines.map((line) => line.replace(/\[\d+:\d+\]/, "")).join("\n");
}
