/** Established connections skip the host's rules, but begin and end like others. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { NODE } from "../../src/lab/node-command.ts";
import { until } from "../../src/lab/until.ts";
import { isLinuxSince, noFastPath } from "../support/kernel-release.ts";
import {
  CLIENT,
  type Host,
  inNamespace,
  Lab,
  lan6,
  lanPair,
  type Place,
  whyNot,
} from "./datapath/lab.ts";
import { Mesh, TARGET_PORT } from "./datapath/mesh.ts";
import { ownPorts } from "./datapath/own-ports.ts";

const H1 = "192.168.99.100";
const H2 = "192.168.99.101";
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
] as const;
const LOCAL = 8080;
const REMOTE = 8081;
const WAYS = [H1, lan6(H1)].flatMap((address) => [
  { task: "a local task", port: LOCAL, address },
  { task: "a remote task", port: REMOTE, address },
]);
/** Requests on one connection, each right after the response to the last one. */
const BUSY_REQUESTS = 20;
/** More than any TCP window, so that conntrack no longer knows the sequence numbers. */
const MUCH = 8_000_000;
/** As on hosts with several uplinks: answers leave by the link through which their connection began. */
const MARKS = `table inet marks { chain prerouting { type filter hook prerouting priority -149;
  iifname "up2" ct state new ct mark set 2;
  iifname != "up2" ct direction reply ct mark 2 meta mark set meta mark | 2; }; }`;

/** The largest number of packets that conntrack has seen in one direction of these flows. */
function mostPackets(flows: string): number {
  return Math.max(
    ...Array.from(flows.matchAll(/packets=(\d+)/g), ([, packets]) => Number(packets)),
  );
}
const AT_LINKS = join(import.meta.dirname, "datapath/offload-at-links.ts");
const AT_H1 = "eth0 weft_client\nweft0 weft_out\nweft0 weft_tunnel\nwva1 weft_task";

describe("an established connection", { skip: whyNot() || noFastPath() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  const own = ownPorts(afterEach, () => mesh);

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    client = await lab.client("client", CLIENT);
    await mesh.startTasks();
    mesh.publish(LOCAL, ["a1"]);
    mesh.publish(REMOTE, ["b2"]);
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const { task, port, address } of WAYS) {
    it(`to ${task} by ${address} ends in conntrack too, after any amount of data`, async () => {
      const from = own.clientPort();
      const echo = { protocol: "tcp", address, port, from, bytes: MUCH } as const;
      assert.equal(await client.call({ call: "echo", ...echo }), MUCH);
      for (const host of lab.hosts) await noneOpen(host, from);
    });
  }

  it("to a remote task carries a stream that is cut into segments and combined again", async () => {
    await lab.setWire(true);
    own.defer(() => lab.setWire(false));
    const echo = { protocol: "tcp", address: H1, port: REMOTE, bytes: MUCH } as const;
    assert.equal(await client.call({ call: "echo", ...echo }), MUCH);
  });

  for (const { task, port, address } of WAYS) {
    it(`to ${task} by ${address} skips rules that would drop it`, async () => {
      const name = own.name("kept");
      const kept = { name, protocol: "tcp", address, port } as const;
      await client.call({ call: "open", ...kept });
      // The first answer registers the task's port with the offload.
      const before = await client.call({ call: "say", name });
      await Promise.all(lab.hosts.map(dropAll));
      try {
        assert.equal(await client.call({ call: "say", name }), before);
        const another = { protocol: "tcp", address, port, deadlineMs: 300 } as const;
        assert.match(await client.ask(another), /timeout|ETIMEDOUT|no answer/);
      } finally {
        await Promise.all(lab.hosts.map(dropNothing));
      }
    });
  }

  for (const { task, port, address } of WAYS) {
    it(`to ${task} by ${address} skips the rules although each packet has data`, async () => {
      const [name, from] = [own.name("busy"), own.clientPort()];
      await client.call({ call: "open", name, protocol: "tcp", address, port, from });
      for (let request = 0; request < BUSY_REQUESTS; request++)
        await client.call({ call: "say", name });
      const flow = await flowsOf(lab.host("h1"), "--orig-port-src", `${from}`);
      assert.ok(mostPackets(flow) < BUSY_REQUESTS, flow);
    });
  }

  for (const { task, port, address } of WAYS) {
    it(`to ${task} by ${address} shows the rules only its handshake`, async () => {
      const [name, from] = [own.name("new"), own.clientPort()];
      // The first answer registers the task's port with the offload.
      await client.call({ call: "echo", protocol: "tcp", address, port, bytes: 1 });
      await client.call({ call: "open", name, protocol: "tcp", address, port, from });
      await client.call({ call: "say", name });
      const hosts = port === LOCAL ? (["h1"] as const) : (["h1", "h2"] as const);
      for (const host of hosts) {
        const flow = await flowsOf(lab.host(host), "--reply-port-dst", `${from}`);
        assert.match(flow, /^tcp .* ESTABLISHED .* packets=2 .* packets=1 .*\n$/);
      }
    });
  }

  for (const { task, port, address } of WAYS) {
    it(`over UDP to ${task} by ${address} skips them too`, async () => {
      // Conntrack must see a young flow once a second. On a busy machine, that may be this datagram.
      await until(async () => (await askedPastRules(port, address)) === 2, {
        what: "an answer past the rules",
      });
    });
  }

  it("over UDP lasts as long as the host's own timeout says", async () => {
    const host = lab.host("h1");
    const from = own.clientPort();
    const flow = ["-p", "udp", "--orig-port-src", `${from}`] as const;
    const keptS = async () => {
      await client.ask({ protocol: "udp", address: H1, port: LOCAL, from });
      return Number(/^udp\s+17 (\d+)/.exec(await host.run("conntrack", "-L", ...flow))?.[1]);
    };
    const setTimeoutTo = async (seconds: number) => {
      const setting = `net.netfilter.nf_conntrack_udp_timeout_stream=${seconds}`;
      await host.run("sysctl", "-qw", setting);
      await mesh.apply();
    };
    own.defer(() => setTimeoutTo(120));
    await setTimeoutTo(600);
    // Conntrack uses this timeout after the flow's first two seconds.
    await until(async () => (await keptS()) > 300, { what: "the longer timeout" });
    await setTimeoutTo(1_800);
    assert.ok((await keptS()) > 600);
  });

  /** The number of answers to two datagrams of one flow. The second one is sent while the rules drop everything. */
  async function askedPastRules(port: number, address: string): Promise<number> {
    const [name, from] = [own.name("twice"), own.clientPort()];
    const ask = { protocol: "udp", address, port, from, deadlineMs: 3_000 } as const;
    const answers = client.call({ call: "askTwice", name, ...ask });
    const list = [
      "conntrack",
      "-L",
      "-p",
      "udp",
      "--orig-dst",
      address,
      "--sport",
      `${from}`,
    ] as const;
    const isAnswered = async () => /bytes=\d+ src=/.test(await lab.host("h1").run(...list));
    await until(isAnswered, { what: "the first answer" });
    await Promise.all(lab.hosts.map(dropAll));
    await client.call({ call: "sayAgain", name });
    try {
      return ((await answers) as string[]).length;
    } finally {
      await Promise.all(lab.hosts.map(dropNothing));
    }
  }

  // With a fault of the tunnel, the programs find flows as on kernels that cannot search conntrack's zones.
  for (const [how, ofFamily, tunnelBroken] of [
    ["over IPv4", (address: string) => address, false],
    ["over IPv6", lan6, false],
    ["through the VXLAN device", (address: string) => address, true],
  ] as const) {
    it(`${how} is not confused with another one that conntrack has given its client's port`, async () => {
      if (tunnelBroken) await breakTunnel();
      // Conntrack assigns any port, and another test may use that one.
      const source = ofFamily(await ownSource());
      const open = async (address: string, from: number) => {
        const kept = {
          protocol: "tcp",
          address: ofFamily(address),
          port: REMOTE,
          source,
          from,
        } as const;
        const name = own.name("same port");
        const answer = await client.call({ call: "open", name, ...kept });
        assert.equal(await client.call({ call: "say", name }), answer);
        return { name, seenFrom: Number(String(answer).split(" ").at(-1)) };
      };
      const first = own.clientPort();
      assert.equal((await open(H2, first)).seenFrom, first);
      // The task has a connection from this port already, so conntrack assigns another one.
      const { name, seenFrom: given } = await open(H1, first);
      assert.notEqual(given, first);
      assert.notEqual((await open(H1, given)).seenFrom, given);
      for (let request = 0; request < BUSY_REQUESTS; request++)
        await client.call({ call: "say", name });
      const ofFlow = ["-p", "tcp", "--orig-src", source, "--reply-port-dst", `${given}`];
      const flow = await lab.host("h2").run("conntrack", "-L", ...ofFlow);
      if (isLinuxSince(6, 11) && !tunnelBroken) assert.equal(mostPackets(flow), 2, flow);
      else assert.ok(mostPackets(flow) < BUSY_REQUESTS, flow);
    });
  }

  for (const [family, address] of [
    ["IPv4", H1],
    ["IPv6", lan6(H1)],
  ] as const) {
    it(`over ${family} is kept for seconds only after a reset by either end`, async () => {
      const from = own.clientPort();
      const kept = { name: own.name("reset"), protocol: "tcp", address, port: REMOTE } as const;
      const resets = [
        () => mesh.place("b2").call({ call: "resetServed" }),
        () => client.call({ call: "reset", name: kept.name }),
      ];
      for (const reset of resets) {
        await client.call({ call: "open", ...kept, from });
        await client.call({ call: "say", name: kept.name });
        await reset();
        for (const host of ["h1", "h2"] as const) {
          const isShort = async () =>
            /^$|^tcp +6 (\d|10) /.test(await flowsOf(lab.host(host), "--orig-port-src", `${from}`));
          await until(isShort, { what: `a short timeout at ${host}` });
        }
      }
    });

    it(`over ${family} leaves its client's port to the next one, which may reach another task`, async () => {
      const [port, from] = [own.port(), own.clientPort()];
      mesh.publish(port, ["b2"]);
      await mesh.apply();
      const kept = { name: own.name("moving"), protocol: "tcp", address, port } as const;
      assert.match(String(await client.call({ call: "open", ...kept, from })), /^b2 /);
      await client.call({ call: "say", name: kept.name });
      await mesh.place("b2").call({ call: "closeServed" });
      assert.equal(await client.call({ call: "ended", name: kept.name }), "closed");
      mesh.publish(port, ["a1", "b2:draining"]);
      await mesh.apply();
      assert.match(await client.ask({ ...kept, from }), /^a1 /);
    });
  }

  it("passes the rules after another program has removed the offload, until the next audit", async () => {
    const host = lab.host("h1");
    assert.equal(await atLinks(host), AT_H1);
    assert.equal(await atLinks(host, "remove"), "");
    const address = H1;
    assert.match(await client.ask({ protocol: "tcp", address, port: REMOTE }), /^b2 /);
    assert.deepEqual((await host.audit()).sort(), [
      "link eth0 had lost its program of flow offload",
      "link weft0 had lost its program of flow offload",
      "link wva1 had lost its program of flow offload",
    ]);
    assert.equal(await atLinks(host), AT_H1);
  });

  it("uses the programs of the daemon that was started last", async () => {
    const host = lab.host("h1");
    await host.killDaemon();
    assert.equal(await atLinks(host), AT_H1);
    host.startDaemon();
    await host.apply(mesh.view(host));
    assert.equal(await atLinks(host), AT_H1);
  });

  it("keeps its programs while the daemon is stopped", async () => {
    const host = lab.host("h1");
    await host.stopDaemon();
    assert.equal(await atLinks(host), AT_H1);
    assert.match(await client.ask({ protocol: "tcp", address: H1, port: REMOTE }), /^b2 /);
    host.startDaemon();
    await host.apply(mesh.view(host));
    assert.equal(await atLinks(host), AT_H1);
  });

  it("skips the rules for the tunnel, until a peer gets no packets through it", async () => {
    const name = own.name("tunnel");
    await client.call({ call: "open", name, protocol: "tcp", address: H1, port: REMOTE });
    const before = await client.call({ call: "say", name });
    const ask = (protocol: "tcp" | "udp", deadlineMs: number) =>
      client.ask({ protocol, address: H1, port: REMOTE, deadlineMs });
    const chain = (hook: string) =>
      `chain ${hook} { type filter hook ${hook} priority -400; udp dport 4789 drop; }`;
    const hosts = ["h1", "h2"].map((one) => lab.host(one as "h1" | "h2"));
    for (const host of hosts)
      await host.run("nft", `table inet mine { ${chain("prerouting")}; ${chain("output")}; }`);
    const silence = /timeout|ETIMEDOUT|no answer/;
    try {
      assert.equal(await client.call({ call: "say", name }), before);
      // Before Linux 6.2, a flow's first packet takes the device at its end.
      if (isLinuxSince(6, 2)) {
        for (const protocol of ["tcp", "udp"] as const) {
          assert.match(await ask(protocol, 20_000), /^b2 /);
        }
      }
      await breakTunnel();
      for (const protocol of ["tcp", "udp"] as const) {
        assert.match(await ask(protocol, 300), silence);
      }
    } finally {
      await Promise.all(hosts.map(dropNothing));
    }
    assert.equal(await client.call({ call: "say", name }), before);
    mesh.tunnelBroken = false;
    await mesh.apply();
    assert.equal(await client.call({ call: "say", name }), before);
    await mesh.place("b2").call({ call: "closeServed" });
    assert.equal(await client.call({ call: "ended", name }), "closed");
  });

  it("of the host's own process at 127.0.0.1 works beside a default route", async () => {
    const host = lab.host("h1");
    // The route leads nowhere until the host knows its neighbour.
    await client.call({ call: "echo", protocol: "tcp", address: H1, port: LOCAL, bytes: 1 });
    await host.run("ip", "route", "add", "default", "via", CLIENT);
    own.defer(() => host.run("ip", "route", "delete", "default"));
    for (const port of [LOCAL, REMOTE]) {
      const echo = { protocol: "tcp", address: "127.0.0.1", port, bytes: MUCH } as const;
      assert.equal(await host.place.call({ call: "echo", ...echo }), MUCH);
    }
  });

  it("is kept for days if its client's link has no program", async () => {
    const address = "203.0.113.8";
    const place = await joined("up1", address);
    const host = lab.host("h1");
    // Without an address the link gets no program.
    await host.run("ip", "route", "add", `${address}/32`, "dev", "up1");
    await mesh.apply();
    for (const port of [LOCAL, REMOTE]) {
      const name = own.name("far");
      await place.call({ call: "open", name, protocol: "tcp", address: H1, port });
      for (let request = 0; request < 3; request++) await place.call({ call: "say", name });
    }
    const areKept = async () => {
      const flows = await host.run("conntrack", "-L", "-p", "tcp", "--orig-src", address);
      return flows.match(/^tcp\s+6 4\d{5} /gm)?.length === 2;
    };
    await until(areKept, { what: "timeouts of days" });
  });

  it("takes the way that its mark in conntrack chooses", async () => {
    const address = "203.0.113.9";
    const place = await joined("up2", address);
    const host = lab.host("h1");
    await host.run("ip", "address", "add", "10.8.0.2/24", "dev", "up2");
    await host.run("ip", "route", "add", "default", "via", CLIENT);
    own.defer(() => host.run("ip", "route", "delete", "default"));
    await host.run("ip", "route", "add", `${address}/32`, "dev", "up2", "table", "200");
    await host.run("ip", "rule", "add", "fwmark", "2/2", "lookup", "200", "priority", "500");
    own.defer(() => host.run("ip", "rule", "delete", "priority", "500"));
    await host.run("sysctl", "-qw", "net.ipv4.conf.up2.rp_filter=2");
    await host.run("nft", MARKS);
    own.defer(() => host.run("nft", "delete", "table", "inet", "marks"));
    await mesh.apply();
    for (const port of [LOCAL, REMOTE]) {
      // The default route leads nowhere until the host knows its neighbour.
      await client.call({ call: "echo", protocol: "tcp", address: H1, port, bytes: 1 });
      assert.match(await place.ask({ protocol: "tcp", address: H1, port }), / 203\.0\.113\.9$/);
    }
  });

  /** Gives the client a further address in each family, which the kernel chooses for no socket. Returns that of IPv4. */
  async function ownSource(): Promise<string> {
    const [ipv4, ipv6] = lanPair(own.clientNumber());
    const lines = `address add ${ipv4}/24 dev eth0\naddress add ${ipv6}/64 dev eth0 nodad preferred_lft 0\n`;
    await inNamespace(client.namespace, ["ip", "-batch", "-"], lines);
    return ipv4;
  }

  /** The hosts learn that a peer gets no packets through the tunnel. */
  async function breakTunnel(): Promise<void> {
    const set = (isBroken: boolean) => {
      mesh.tunnelBroken = isBroken;
      return mesh.apply();
    };
    own.defer(() => set(false));
    await set(true);
  }

  /** A client with this address behind another link of h1. */
  async function joined(link: string, address: string): Promise<Place> {
    const place = await lab.place(`behind-${link}`);
    const { namespace } = lab.host("h1");
    const peer = ["peer", "name", "eth0", "netns", place.namespace] as const;
    await inNamespace(namespace, ["ip", "link", "add", link, "type", "veth", ...peer]);
    await inNamespace(namespace, ["ip", "link", "set", link, "up"]);
    for (const command of [
      `ip address add ${address}/32 dev eth0`,
      "ip link set eth0 up",
      `ip route add ${H1}/32 dev eth0`,
    ])
      await inNamespace(place.namespace, command.split(" "));
    return place;
  }

  for (const [packets, selector] of [
    ["replies", `to ${CLIENT}`],
    ["requests", `from ${CLIENT} to 10.255.0.10`],
  ] as const) {
    it(`follows the host's own routing rules for ${packets}`, async () => {
      const host = lab.host("h1");
      const kept = { name: own.name(packets), protocol: "tcp", address: H1, port: LOCAL } as const;
      await client.call({ call: "open", ...kept });
      const before = await client.call({ call: "say", name: kept.name });
      const rule = `${selector} priority 900 blackhole`.split(" ");
      await host.run("ip", "rule", "add", ...rule);
      let answer = client.call({ call: "say", name: kept.name });
      // The programs remember routes for a second.
      const isSilent = async () => {
        const isAnswered = answer.then(() => true);
        if (!(await Promise.race([isAnswered, delay(300, false)]))) return true;
        answer = client.call({ call: "say", name: kept.name });
        return false;
      };
      try {
        await until(isSilent, { what: "packets to follow the rule" });
      } finally {
        await host.run("ip", "rule", "delete", ...rule);
      }
      assert.equal(await answer, before);
    });
  }

  it("skips the rules beside the routing rules of Tailscale, wg-quick and a cloud", async () => {
    const host = lab.host("h1");
    const rules = [
      `priority 100 from ${H1} lookup 100`,
      "priority 5210 fwmark 0x80000/0xff0000 lookup main",
      "priority 5250 fwmark 0x80000/0xff0000 unreachable",
      "priority 5270 lookup 52",
      "priority 32764 lookup main suppress_prefixlength 0",
      "priority 32765 not fwmark 51820 lookup 51820",
    ].map((rule) => rule.split(" "));
    for (const rule of rules) {
      await host.run("ip", "rule", "add", ...rule);
      own.defer(() => host.run("ip", "rule", "delete", ...rule));
    }
    await host.audit();
    const kept = { name: own.name("vpn"), protocol: "tcp", address: H1, port: REMOTE } as const;
    await client.call({ call: "open", ...kept });
    const before = await client.call({ call: "say", name: kept.name });
    await dropAll(host);
    own.defer(() => dropNothing(host));
    assert.equal(await client.call({ call: "say", name: kept.name }), before);
  });

  it("passes the rules on a host with IPsec policies, which only the host's hooks apply", async () => {
    const host = lab.host("h1");
    const policy = ["src", "203.0.113.1", "dst", "203.0.113.2", "dir", "out"] as const;
    const [name, from] = [own.name("ipsec"), own.clientPort()];
    await client.call({ call: "open", name, protocol: "tcp", address: H1, port: LOCAL, from });
    const chain = `type filter hook forward priority -5; tcp sport ${from} counter;`;
    await host.run("nft", `table inet mine { chain forward { ${chain} }; }`);
    const counted = async () =>
      /packets (\d+)/.exec(await host.run("nft", "list", "table", "inet", "mine"))?.[1];
    const skipsRules = async () => {
      const before = await counted();
      await client.call({ call: "say", name });
      return (await counted()) === before;
    };
    own.defer(() => dropNothing(host));
    await until(skipsRules, { what: "a request that skips the rules" });
    await host.run("ip", "xfrm", "policy", "add", ...policy);
    own.defer(() => host.run("ip", "xfrm", "policy", "delete", ...policy));
    assert.equal(await skipsRules(), false);
  });

  it("skips the rules on a kernel without the newest hook too", async () => {
    const host = lab.host("h1");
    await host.killDaemon();
    await atLinks(host, "remove");
    host.startDaemon("iptables", "clsact");
    await host.apply(mesh.view(host));
    const filters = async () => await host.run("tc", "filter", "show", "dev", "eth0", "ingress");
    assert.match(await filters(), /weft_client/);
    for (const port of [LOCAL, REMOTE]) {
      const name = own.name("older");
      await client.call({ call: "open", name, protocol: "tcp", address: H1, port });
      const before = await client.call({ call: "say", name });
      await dropAll(host);
      try {
        assert.equal(await client.call({ call: "say", name }), before);
      } finally {
        await dropNothing(host);
      }
    }
    await host.killDaemon();
    host.startDaemon("iptables", "clsact");
    await host.apply(mesh.view(host));
    assert.equal((await filters()).match(/name weft_client/g)?.length, 1);
  });

  it("has no programs after a reset, and conntrack is strict again", async () => {
    const host = lab.host("h2");
    const isLiberal = () => host.run("sysctl", "-n", "net.netfilter.nf_conntrack_tcp_be_liberal");
    assert.equal((await isLiberal()).trim(), "1");
    await host.reset();
    assert.equal(await atLinks(host), "");
    assert.equal((await isLiberal()).trim(), "0");
  });
});

/** Drops all packets from and to tasks that reach the rules. */
async function dropAll(host: Host): Promise<void> {
  const rules = ["dport", "sport"].map(
    (end) => `meta l4proto { tcp, udp } th ${end} ${TARGET_PORT} drop`,
  );
  const chain = `type filter hook forward priority -5; ${rules.join("; ")};`;
  await host.run("nft", `table inet mine { chain forward { ${chain} }; }`);
}

async function dropNothing(host: Host): Promise<void> {
  await host.run("nft", "delete", "table", "inet", "mine");
}

async function atLinks(host: Host, ...what: string[]): Promise<string> {
  return await host.run(...NODE, AT_LINKS, ...what);
}

async function flowsOf(host: Host, ...filter: string[]): Promise<string> {
  const families = ["ipv4", "ipv6"].map((family) =>
    host.run("conntrack", "-L", "-f", family, "-p", "tcp", ...filter),
  );
  return (await Promise.all(families)).join("");
}

async function noneOpen(host: Host, from: number): Promise<void> {
  const isOver = async () =>
    !/ESTABLISHED|SYN_RECV/.test(await flowsOf(host, "--orig-port-src", `${from}`));
  await until(isOver, { what: `the end of the connection from port ${from} at ${host.name}` });
}
