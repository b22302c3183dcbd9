/** Clients of a published port have addresses in the range of the task's overlay network, or of its VPN. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { createLogger } from "../../src/base/logger.ts";
import { FakeClock } from "../../src/base/testing/fake-clock.ts";
import { programs } from "../../src/kernel/bpf/programs.ts";
import { commit } from "../../src/kernel/nft/commit.ts";
import { planTransaction } from "../../src/kernel/nft/nft-plan.ts";
import { nftIn } from "../../src/kernel/nft/open-nft.ts";
import { inNetworkNamespace } from "../../src/kernel/system/netns.ts";
import { until } from "../../src/lab/until.ts";
import { taskRequests } from "../../src/node/agent/tasks/task-requests.ts";
import {
  REROUTING_AUDIT_MS,
  TASK_AUDIT_MS,
  TaskAudit,
} from "../../src/node/datapath/audit/task-audit.ts";
import { removeFrom } from "../../src/node/datapath/offload/attached-programs.ts";
import { sandboxRules } from "../../src/node/datapath/overlay/sandbox-rules.ts";
import { followRequests } from "../../src/node/datapath/requests/task-programs.ts";
import { routeAnswers } from "../../src/node/datapath/tasks/task-answers.ts";
import { leaveUntracked } from "../../src/node/datapath/tasks/task-conntrack.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { inNamespace, Lab, type Place, whyNot } from "./datapath/lab.ts";

const MESH = ["10.255.0.9", "fd5a::9"] as const;
/** In the overlay network. The clients outside have the same addresses as a peer there, and as its virtual IP. */
const TASK = ["10.0.1.3", "fd00:1::3"] as const;
const PEER = ["10.0.1.77", "fd00:1::77"] as const;
const VIP = ["10.0.1.2", "fd00:1::2"] as const;
/** In a network with its own router, as a macvlan has one. */
const WIRED = ["192.168.5.9", "fd00:5::9"] as const;
const ROUTER = ["192.168.5.1", "fd00:5::1"] as const;
const BEHIND_ROUTER = ["192.168.6.7", "fd00:6::7"] as const;
const PORT = 80;
const PORTS = (["tcp", "udp"] as const).map((protocol) => ({ protocol, targetPort: PORT }));
const SIDECAR_FIREWALL = `table inet sidecar { chain input { type filter hook input priority 0; policy drop;
  ct state established,related accept; meta l4proto ipv6-icmp accept; th dport ${PORT} accept; }; }`;
const ANSWERING = {
  addresses: MESH,
  hasUDP: true,
  gateways: { [WIRED[0]]: ROUTER[0], [WIRED[1]]: ROUTER[1] },
};
const IN_VPN = ["10.8.0.2", "fd00:8::2"] as const;
const VPN_SERVER = ["10.8.0.1", "fd00:8::1"] as const;
/** A host that the task reaches both through its VPN and outside it. */
const DISTANT = ["198.51.100.7", "2001:db8::7"] as const;
/** The commands of each program for `ip`. LOW and HIGH are the halves of all addresses. */
const VPNS = {
  OpenVPN: ["route add LOW via SERVER", "route add HIGH via SERVER"],
  "wg-quick": [
    "route add default via SERVER table 51820",
    "rule add not fwmark 51820 table 51820",
    "rule add table main suppress_prefixlength 0",
  ],
  "Tailscale's exit node": [
    "route add default via SERVER table 52",
    "rule add priority 5210 fwmark 0x80000/0xff0000 table main",
    "rule add priority 5250 fwmark 0x80000/0xff0000 unreachable",
    "rule add priority 5270 table 52",
  ],
};
const KILL_SWITCH = `table inet kill_switch { chain output { type filter hook output priority 0; policy drop;
  ct state established,related accept; meta l4proto ipv6-icmp accept; oifname { "vpn0", "eth0" } accept; }; }`;

describe("a task in an overlay network, with a user namespace", { skip: whyNot() }, () => {
  const problems: string[] = [];
  const clock = new FakeClock();
  const log = createLogger({ level: "warn", write: (line) => void problems.push(line) });
  const audit = new TaskAudit({ clock, log });
  let lab: Lab;
  let task: Place;
  let outside: Place;
  let peer: Place;
  let router: Place;

  before(async () => {
    lab = await Lab.make([]);
    [task, outside, peer, router] = await Promise.all([
      lab.place("task", true),
      lab.place("outside"),
      lab.place("peer"),
      lab.place("router"),
    ]);
    await connect(
      "mesh0",
      outside,
      [`${MESH[0]}/32`, `${MESH[1]}/128`],
      ["169.254.1.1/32", "fe80::1/64"],
    );
    await connect(
      "eth0",
      peer,
      [`${TASK[0]}/24`, `${TASK[1]}/64`],
      [`${PEER[0]}/24`, `${PEER[1]}/64`],
    );
    await connect(
      "eth1",
      router,
      [`${WIRED[0]}/24`, `${WIRED[1]}/64`],
      [`${ROUTER[0]}/24`, `${ROUTER[1]}/64`],
    );
    await ip(task, "route add 169.254.1.1 dev mesh0", "route add default via 169.254.1.1");
    await ip(task, "route add ::/0 via fe80::1 dev mesh0");
    await inNamespace(task.namespace, ["sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1"]);
    await balance();
    await task.call({ call: "serve", name: "task", port: PORT });
    await peer.call({ call: "serve", name: "peer", port: PORT });
    // The second call is that of a daemon after a restart.
    for (let daemon = 1; daemon <= 2; daemon++) {
      audit.add(
        `/proc/${task.pid}/ns/net`,
        await routeAnswers(pathOf(task), { ...ANSWERING, mayReroute: false }),
      );
    }
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("answers clients in that network's range through the mesh, and sees their addresses", async () => {
    assert.deepEqual(problems, []);
    await assertClients();
  });

  it("does so too if it leaves published ports out of conntrack", async () => {
    await leaveUntracked(pathOf(task), { addresses: MESH, ports: PORTS });
    await assertClients();
  });

  it("gets its rules and routes back after damage, and keeps those of its own programs", async () => {
    const run = (line: string) => inNamespace(task.namespace, ["sh", "-ec", line]);
    // The kernel adds its link-local routes up to two seconds after a link.
    const routes = "ip route show table all | grep -vE '(fe80|ff00)::.* proto kernel'";
    const state = () => run(`nft -t list ruleset | sort; ip rule; ip -6 rule; ${routes}`);
    await run("nft add table ip own; ip rule add priority 100 from 192.0.2.1 table 77");
    const before = await state();
    await run(`nft delete table ip weft_answers; nft flush chain ip6 weft_answers output
      nft 'add table ip weft_answers1 { flags dormant; }'
      ip route flush table 9338; ip -6 rule delete table 9338`);
    clock.advance(TASK_AUDIT_MS);
    const hasEnded = () => clock.pending().length > 0;
    await until(hasEnded, { what: "the audit" });
    assert.deepEqual((await state()).split("\n").sort(), before.split("\n").sort());
    await assertClients();
    const logged = problems.splice(0).join("");
    for (const drift of [
      "table ip weft_answers was",
      "chain output of ip6",
      "route 10.0.1.0/24",
      "table 9338",
    ])
      assert.ok(logged.includes(drift), `${drift}: ${logged}`);
    clock.advance(TASK_AUDIT_MS);
    await until(hasEnded, { what: "the next audit" });
    assert.deepEqual(problems, []);
  });

  it("gets back its exemption from conntrack", async () => {
    const repair = await leaveUntracked(pathOf(task), { addresses: MESH, ports: PORTS });
    assert.deepEqual(await repair(), []);
    await inNamespace(task.namespace, ["nft", "delete table ip weft_task"]);
    assert.deepEqual(await repair(), [{ text: "table ip weft_task was missing" }]);
    assert.deepEqual(await repair(), []);
  });

  it("gets back the programs that count its requests", { skip: noFastPath() }, async () => {
    const repair = await followRequests(pathOf(task));
    assert.deepEqual(await repair(), []);
    inNetworkNamespace(pathOf(task), () => removeFrom(programs("ingress"), ["mesh0"]));
    assert.deepEqual(await repair(), [{ text: "link mesh0 lacked its programs for requests" }]);
    assert.deepEqual(await repair(), []);
  });

  it("still talks to that range through the overlay network", async () => {
    for (const family of [0, 1] as const) {
      for (const protocol of ["tcp", "udp"] as const) {
        for (const address of [PEER[family], VIP[family]]) {
          assert.equal(await task.ask({ protocol, address, port: PORT }), `peer ${TASK[family]}`);
        }
        const ask = { protocol, address: TASK[family], port: PORT };
        assert.equal(await peer.ask(ask), `task ${PEER[family]}`);
      }
    }
  });

  it("answers the clients behind another network's router through that router", async () => {
    await leaveUntracked(pathOf(task), { addresses: MESH, ports: [] });
    await ip(
      router,
      `addr add ${BEHIND_ROUTER[0]} dev lo`,
      `addr add ${BEHIND_ROUTER[1]} dev lo nodad`,
    );
    for (const family of [0, 1] as const) {
      for (const { protocol } of PORTS) {
        for (const source of [ROUTER[family], BEHIND_ROUTER[family]]) {
          const answer = await router.ask({ protocol, address: WIRED[family], port: PORT, source });
          assert.equal(answer, `task ${source}`, protocol);
        }
      }
    }
  });

  it("connects outwards, and answers its clients, behind a sidecar's stateful firewall", async () => {
    await leaveUntracked(pathOf(task), { addresses: MESH, ports: PORTS });
    await inNamespace(task.namespace, ["nft", SIDECAR_FIREWALL]);
    await outside.call({ call: "serve", name: "outside", port: PORT });
    await ip(outside, `route replace ${MESH[0]} dev eth0 src 169.254.1.1`);
    for (const { protocol } of PORTS)
      assert.equal(
        await task.ask({ protocol, address: "169.254.1.1", port: PORT }),
        `outside ${MESH[0]}`,
      );
    await assertClients();
  });

  describe("with NET_ADMIN and a VPN", () => {
    const routing = () =>
      inNamespace(task.namespace, ["sh", "-ec", "ip rule; ip -6 rule; ip -4 route show table all"]);
    let server: Place;

    before(async () => {
      server = await lab.place("server");
      await connect(
        "vpn0",
        server,
        [`${IN_VPN[0]}/24`, `${IN_VPN[1]}/64`],
        [`${VPN_SERVER[0]}/24`, `${VPN_SERVER[1]}/64`, ...DISTANT],
      );
      for (const family of [0, 1] as const)
        await ip(server, `route add ${MESH[family]} via ${IN_VPN[family]} src ${DISTANT[family]}`);
      await server.call({ call: "serve", name: "vpn", port: PORT });
      await leaveUntracked(pathOf(task), { addresses: MESH, ports: [] });
      await ip(task, "rule flush table 77");
    });

    for (const [name, commands] of Object.entries(VPNS)) {
      it(`answers its clients beside ${name}, and sends nothing else outside it`, async () => {
        const runAudit = await startDaemon();
        await using _ = await startVPN(commands);
        await runAudit();
        await assertClients();
        await assertInVPN();
        const before = await routing();
        await startDaemon();
        assert.equal(await routing(), before);
        assert.deepEqual(problems, []);
      });
    }

    it("loses the routes by which an earlier daemon has let bound sockets bypass the VPN", async () => {
      await using _ = await startVPN(VPNS.OpenVPN);
      await ip(
        task,
        "route add 128.0.0.0/1 via 169.254.1.1 table 9338",
        `rule add priority 32765 from ${MESH[0]} table 9338`,
      );
      await startDaemon();
      await assertInVPN();
      assert.doesNotMatch(await routing(), /9338/);
    });

    it("answers its clients behind a kill switch", async () => {
      await using _ = await startVPN(VPNS.OpenVPN);
      await startDaemon();
      await inNamespace(task.namespace, ["nft", KILL_SWITCH]);
      await assertClients();
    });

    /** Resolves with a function that runs the daemon's next audit. */
    async function startDaemon(): Promise<() => Promise<unknown>> {
      const time = new FakeClock();
      await taskRequests({ clock: time, log }).routeAnswers(task.pid, ANSWERING);
      return () => {
        time.advance(REROUTING_AUDIT_MS);
        return until(() => time.pending().length > 0, { what: "the audit" });
      };
    }

    async function startVPN(commands: readonly string[]): Promise<AsyncDisposable> {
      const lines = [
        { option: "-4", LOW: "0.0.0.0/1", HIGH: "128.0.0.0/1", SERVER: VPN_SERVER[0] },
        { option: "-6", LOW: "::/1", HIGH: "8000::/1", SERVER: VPN_SERVER[1] },
      ].flatMap((words: Readonly<Record<string, string>>) =>
        commands.map((line) => `ip option ${line}`.replace(/\w+/g, (word) => words[word] ?? word)),
      );
      const run = async (script: string) =>
        void (await inNamespace(task.namespace, ["sh", "-ec", script]));
      await run(lines.join("\n"));
      return { [Symbol.asyncDispose]: () => run(lines.join("\n").replaceAll(" add ", " delete ")) };
    }

    async function assertInVPN(): Promise<void> {
      for (const family of [0, 1] as const) {
        const [address, source] = [DISTANT[family], MESH[family]];
        const tcp = { protocol: "tcp", port: PORT } as const;
        assert.equal(await task.ask({ ...tcp, address }), `vpn ${IN_VPN[family]}`);
        for (const { protocol } of PORTS)
          assert.equal(await task.ask({ protocol, port: PORT, address, source }), `vpn ${source}`);
        assert.equal(await server.ask({ ...tcp, address: source }), `task ${address}`);
      }
    }
  });

  async function assertClients(): Promise<void> {
    for (const family of [0, 1] as const) {
      for (const client of [PEER[family], VIP[family], DISTANT[family]]) {
        const address = MESH[family];
        const own = `addr replace ${client} dev eth0${family === 1 ? " nodad" : ""}`;
        await ip(outside, own, `route replace ${address} dev eth0 src ${client}`);
        for (const protocol of ["tcp", "udp"] as const) {
          assert.equal(
            await outside.ask({ protocol, address, port: PORT }),
            `task ${client}`,
            protocol,
          );
        }
      }
    }
  }

  async function connect(link: string, other: Place, own: string[], theirs: string[]) {
    const add = (name: string, addresses: readonly string[]) => [
      ...addresses.map((one) => `addr add ${one} dev ${name}${one.includes(":") ? " nodad" : ""}`),
      `link set ${name} up`,
    ];
    await ip(other, `link add eth0 type veth peer name ${link} netns ${task.namespace}`);
    await ip(other, ...add("eth0", theirs));
    await ip(task, ...add(link, own));
  }

  async function balance(): Promise<void> {
    const virtualIPs = VIP.map((address, at) => ({
      address,
      live: PEER.slice(at, at + 1),
      draining: [],
    }));
    await commit(
      nftIn(pathOf(task)),
      planTransaction(new Map(), sandboxRules(virtualIPs, new Map())),
    );
  }
});

function pathOf({ namespace }: Place): string {
  return `/run/netns/${namespace}`;
}

async function ip({ namespace }: Place, ...lines: readonly string[]): Promise<void> {
  await inNamespace(namespace, ["ip", "-batch", "-"], `${lines.join("\n")}\n`);
}
