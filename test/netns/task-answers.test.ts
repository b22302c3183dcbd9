/** Clients of a published port have addresses in the range of the task's overlay network. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { createLogger } from "../../src/base/logger.ts";
import { commit } from "../../src/kernel/nft/commit.ts";
import { planTransaction } from "../../src/kernel/nft/nft-plan.ts";
import { nftIn } from "../../src/kernel/nft/open-nft.ts";
import { taskRequests } from "../../src/node/agent/tasks/task-requests.ts";
import { sandboxRules } from "../../src/node/datapath/overlay/sandbox-rules.ts";
import { leaveUntracked } from "../../src/node/datapath/tasks/task-conntrack.ts";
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

describe("a task in an overlay network, with a user namespace", { skip: whyNot() }, () => {
  const problems: string[] = [];
  const requests = taskRequests(
    createLogger({ level: "warn", write: (line) => void problems.push(line) }),
  );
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
      const gateways = { [WIRED[0]]: ROUTER[0], [WIRED[1]]: ROUTER[1] };
      await requests.routeAnswers(task.pid, { addresses: MESH, hasUDP: true, gateways });
    }
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("answers clients in that network's range through the mesh, and sees their addresses", async () => {
    assert.deepEqual(problems, []);
    await assertClients();
  });

  it("does so too if it leaves published ports out of conntrack", async () => {
    await leaveUntracked(nftOf(task), { addresses: MESH, ports: PORTS });
    await assertClients();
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
    await leaveUntracked(nftOf(task), { addresses: MESH, ports: [] });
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
    await leaveUntracked(nftOf(task), { addresses: MESH, ports: PORTS });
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

  async function assertClients(): Promise<void> {
    for (const family of [0, 1] as const) {
      for (const client of [PEER[family], VIP[family]]) {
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
    await commit(nftOf(task), planTransaction(new Map(), sandboxRules(virtualIPs, new Map())));
  }
});

function nftOf({ namespace }: Place) {
  return nftIn(`/run/netns/${namespace}`);
}

async function ip({ namespace }: Place, ...lines: readonly string[]): Promise<void> {
  await inNamespace(namespace, ["ip", "-batch", "-"], `${lines.join("\n")}\n`);
}
