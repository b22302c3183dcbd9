/** A floating address in whole clusters: when it moves, how fast, and when it stays. */
import assert from "node:assert/strict";
import { describeFloating } from "../../../../src/commands/cli/reports/floating-table.ts";
import type { FloatingAnswer } from "../../../../src/daemon/api/weft/mesh/floating-answer.ts";
import type { GossipAnswer } from "../../../../src/daemon/api/weft/mesh/gossip.ts";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import { LABELS } from "../../../../src/shared/cluster/labels/label-table.ts";
import { holdersOf } from "../checks/floating.ts";
import { separateLANs } from "../edges/lan.ts";
import { closedTunnels } from "../edges/tunnel.ts";
import { isolate } from "../faults/networks.ts";
import type { SimNode } from "../node.ts";
import { floatingAddress, moveAddress } from "../operations/floating.ts";
import { setAvailability } from "../operations/nodes.ts";
import { update } from "../operations/operation.ts";
import { create } from "../operations/services.ts";
import { type ServiceSpec, webSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const WATCH_MS = 10;

/** Creates a service with a floating address, and watches who holds it. */
async function float({ cluster, random }: Stage, spec: ServiceSpec = webSpec(1)) {
  const address = floatingAddress(cluster);
  await create(cluster, random, {
    ...spec,
    Labels: { ...spec.Labels, [LABELS.floating.name]: address },
  });
  const holders = () => holdersOf(cluster, address);
  /** The holders over this time, without repetitions: as "n1", "n1 n2" or "". */
  async function watch(ms: number): Promise<string[]> {
    const seen: string[] = [];
    for (let left = ms; left >= 0; left -= WATCH_MS) {
      const names = holders().map(({ name }) => name);
      if (seen.at(-1) !== names.join(" ")) seen.push(names.join(" "));
      await cluster.world.sleep(WATCH_MS);
    }
    return seen;
  }
  function holder(): SimNode {
    const [only, ...others] = holders();
    assert.ok(only !== undefined && others.length === 0, `${holders().length} nodes hold it`);
    return only;
  }
  /** Asserts that the address goes to another node during the work, and that some node has it all the time. */
  async function passedOn(work: (from: SimNode) => Promise<unknown>): Promise<void> {
    const before = holder();
    const [seen] = await Promise.all([watch(3_000), work(before)]);
    assert.ok(!seen.includes("") && holder() !== before, seen.join());
  }
  const others = () => cluster.nodes.filter((node) => !holders().includes(node));
  return { address, watch, holder, others, passedOn };
}

/** A service whose only task is bound to the node. */
function pinnedTo({ name }: SimNode, number = 1): ServiceSpec {
  const spec = webSpec(1);
  return {
    ...spec,
    Name: `web${number}`,
    TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints: [`node.hostname==${name}`] } },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 + number }] },
  };
}

/** The problems that `weft why` shows for all services. */
async function problems({ cluster }: Stage): Promise<string> {
  const why = await cluster.ask<WhyAnswer>(cluster.leader as SimNode, "GET", "/weft/why");
  return why.Services.flatMap(({ Causes }) => Causes.map(({ Problem }) => Problem)).join("\n");
}

/** A node's state in the gossip of the asked node. */
async function stateAt({ cluster }: Stage, asked: SimNode, { name }: SimNode) {
  const { Members } = await cluster.ask<GossipAnswer>(asked, "GET", "/weft/gossip");
  return Members.find(({ Hostname }) => Hostname === name)?.State;
}

async function listing({ cluster }: Stage, node: SimNode): Promise<string> {
  return describeFloating(await cluster.ask<FloatingAnswer>(node, "GET", "/weft/floating")).join(
    "\n",
  );
}

scenario(
  "a floating address stays at a restart, moves within 3 s of a death without a manager, and does not move back",
  { nodes: 4, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder, others } = await float(stage);
    assert.deepEqual(await watch(3_000), ["", holder().name]);
    const first = holder();
    first.daemon?.kill();
    assert.deepEqual(await watch(6_000), [first.name]);
    const asked = others()[0] as SimNode;
    const { Addresses } = await cluster.ask<FloatingAnswer>(asked, "GET", "/weft/floating");
    assert.equal(Addresses[0]?.Holder?.Hostname, first.name);
    await assert.rejects(moveAddress(cluster, asked, address, asked.name), /does not answer/);
    first.startDaemon();
    assert.deepEqual(await watch(5_000), [first.name]);
    const [manager] = cluster.nodes;
    manager?.daemon?.kill();
    await cluster.world.sleep(5_000);
    first.powerOff();
    assert.deepEqual(await watch(2_700), ["", holder().name]);
    first.powerOn();
    manager?.startDaemon();
    assert.deepEqual(await watch(10_000), [holder().name]);
    for (const { lan } of others()) assert.equal(lan.neighbours.get(address), holder().host);
    await stage.converge();
  },
);

scenario(
  "a move, a drain and a shutdown pass a floating address on without a gap",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster, random } = stage;
    const { address, watch, holder, others, passedOn } = await float(stage);
    await watch(3_000);
    const [asked, target] = others() as [SimNode, SimNode];
    await passedOn(() => moveAddress(cluster, asked, address, target.name));
    assert.equal(holder(), target);
    await passedOn((node) => setAvailability(cluster, random, node, "drain"));
    await assert.rejects(moveAddress(cluster, asked, address, target.name), /is drained/);
    await passedOn((node) => setAvailability(cluster, random, node, "drain"));
    const last = holder();
    await setAvailability(cluster, random, last, "drain");
    assert.deepEqual(await watch(3_000), [last.name]);
    await passedOn((node) => node.stopDaemon({ isHostStopping: true }));
    last.startDaemon();
    await cluster.world.sleep(3_000);
    for (const node of cluster.nodes) await setAvailability(cluster, random, node, "active");
    await stage.converge();
  },
);

for (const role of ["holder", "target"])
  scenario(
    `a move of a floating address waits for a ${role} whose daemon stalls`,
    { nodes: 3, managers: 1 },
    async (stage) => {
      const { cluster } = stage;
      const { address, watch, holder, others, passedOn } = await float(stage);
      await watch(3_000);
      for (const state of ["suspect", "dead"]) {
        const [asked, target] = others() as [SimNode, SimNode];
        const stalled = role === "holder" ? holder() : target;
        stalled.daemon?.pause();
        for (let ms = 0; (await stateAt(stage, asked, stalled)) !== state; ms += WATCH_MS) {
          assert.ok(ms < 5_000, `the node is not ${state}`);
          await cluster.world.sleep(WATCH_MS);
        }
        const resumed = cluster.world.sleep(300).then(() => stalled.daemon?.resume());
        await passedOn(() => moveAddress(cluster, asked, address, target.name));
        await resumed;
        assert.equal(holder(), target);
      }
      await stage.converge();
    },
  );

scenario(
  "after a partition the larger side keeps a floating address, and the neighbours learn that",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder, others } = await float(stage);
    await watch(3_000);
    for (const cutOff of [holder, () => others()[0]]) {
      const node = cutOff() as SimNode;
      const end = isolate(cluster, node.host);
      await cluster.world.sleep(8_000);
      const [kept, ...more] = holdersOf(cluster, address).filter((one) => one !== node);
      assert.deepEqual([holdersOf(cluster, address).length, more], [2, []]);
      end();
      assert.deepEqual((await watch(6_000)).slice(1), [kept?.name]);
      for (const { lan } of others()) assert.equal(lan.neighbours.get(address), kept?.host);
    }
    await stage.converge();
  },
);

scenario(
  "a holder that was cut off for seconds does not take a floating address back",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder } = await float(stage);
    await watch(3_000);
    for (let cutMs = 3_000; cutMs <= 6_000; cutMs += 500) {
      const away = holder();
      const end = isolate(cluster, away.host);
      await cluster.world.sleep(cutMs);
      const kept = holdersOf(cluster, address).find((one) => one !== away);
      end();
      assert.deepEqual((await watch(5_000)).slice(1), [kept?.name], `after ${cutMs} ms`);
    }
    await stage.converge();
  },
);

scenario(
  "the neighbours never learn a floating address from a node that returns from a cut",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder, others } = await float(stage);
    await watch(3_000);
    for (const cutMs of [5_000, 8_000, 20_000]) {
      for (const choose of [holder, () => others()[0] as SimNode]) {
        const away = choose();
        const end = isolate(cluster, away.host);
        await cluster.world.sleep(cutMs);
        const [neighbour, ...more] = others();
        assert.ok(neighbour !== undefined && more.length === 0, "each side has a holder");
        end();
        for (let ms = 0; ms < 8_000; ms += WATCH_MS) {
          const learned: unknown = neighbour.lan.neighbours.get(address);
          assert.ok(learned !== away.host, `${ms} ms after a cut of ${cutMs} ms`);
          await cluster.world.sleep(WATCH_MS);
        }
      }
    }
    await stage.converge();
  },
);

scenario(
  "a standby node that was cut off for seconds does not take a floating address away",
  { nodes: 10, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { address, watch, holder } = await float(stage);
    await watch(4_000);
    const first = holder();
    for (const heldMs of [200, 1_000, 3_000]) {
      const { Addresses } = await cluster.ask<FloatingAnswer>(first, "GET", "/weft/floating");
      const next = cluster.nodes.find(({ nodeID }) => nodeID === Addresses[0]?.Standby[0]?.ID);
      const end = isolate(cluster, (next as SimNode).host);
      const problem = () => (holdersOf(cluster, address).length === 2 ? undefined : "not taken");
      assert.equal(await cluster.until(30_000, problem), undefined);
      await cluster.world.sleep(heldMs);
      end();
      assert.deepEqual((await watch(8_000)).slice(1), [first.name], `after ${heldMs} ms`);
    }
    await stage.converge();
  },
);

scenario(
  "a floating address leaves a node whose port another program has, and stays while all nodes have that fault",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster, random } = stage;
    const Ports = ["tcp", "udp"].map((Protocol) => ({
      TargetPort: 80,
      PublishedPort: 53,
      Protocol,
    }));
    const { address, watch, holder, others } = await float(stage, {
      ...webSpec(1),
      EndpointSpec: { Ports },
    });
    const setBusy = ({ services, keeper }: SimNode, port: string, isBusy = true) =>
      services.post(0, () => keeper.setBusy(port, isBusy));
    await watch(3_000);
    const [first, [second, third]] = [holder(), others() as [SimNode, SimNode]];
    for (const node of [first, second, third]) {
      setBusy(node, "tcp/53");
      assert.deepEqual(await watch(2_000), [first.name]);
    }
    assert.deepEqual(await watch(10_000), [first.name]);
    assert.match(await problems(stage), /is not fully served by .*: port 53\/tcp: address already/);
    for (const node of [first, second]) setBusy(node, "udp/53");
    const seen = await watch(15_000);
    assert.deepEqual([seen.length, seen.includes(""), holder()], [3, false, third]);
    for (const node of cluster.nodes) setBusy(node, "tcp/53", false);
    await watch(1_000);
    for (const text of [await problems(stage), await listing(stage, second)])
      assert.match(text, /passes over n\d(,| and) n\d: port 53\/udp: address already in use/);
    await assert.rejects(moveAddress(cluster, third, address, first.name), /serves more ports/);
    await setAvailability(cluster, random, third, "drain");
    assert.deepEqual(await watch(10_000), [third.name]);
    setBusy(second, "udp/53", false);
    assert.equal((await watch(3_000)).at(-1), second.name);
    setBusy(first, "udp/53", false);
    assert.deepEqual(await watch(10_000), [second.name]);
    assert.doesNotMatch(await problems(stage), /floating/);
  },
);

scenario(
  "a floating address leaves a node whose tunnel is closed, but not for a service without a task",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const { cluster, random } = stage;
    const spec = webSpec(0);
    const TaskTemplate = {
      ...spec.TaskTemplate,
      Placement: { Constraints: ["node.hostname==n1"] },
    };
    const { address, watch, holder } = await float(stage, { ...spec, TaskTemplate });
    const [n1, n2, n3] = cluster.nodes as [SimNode, SimNode, SimNode];
    await watch(3_000);
    await moveAddress(cluster, n1, address, n2.name);
    closedTunnels.add(n2.host);
    assert.deepEqual(await watch(15_000), [n2.name]);
    await update<ServiceSpec>(cluster, random, "/services/web1", (before) => ({
      ...before,
      Mode: { Replicated: { Replicas: 1 } },
    }));
    assert.equal((await watch(15_000)).length, 3);
    assert.match(await problems(stage), /passes over n2: its tunnel reaches no task of web1/);
    await moveAddress(cluster, n1, address, n3.name);
    // The only node that could serve is none of the candidates.
    n1.lan.hasCarrier = false;
    closedTunnels.delete(n2.host);
    for (const change of ["add", "delete", "add"] as const) {
      closedTunnels[change](n1.host);
      assert.deepEqual(await watch(12_500), [n3.name]);
    }
    await n2.stopDaemon();
    n2.startDaemon();
    assert.deepEqual(await watch(15_000), [n3.name]);
    n1.lan.hasCarrier = true;
    await watch(10_000);
    assert.equal(holder(), n1);
  },
);

/** Nodes are given by their numbers. n1 is the manager, and each of the `tasks` is that of one service. */
const CUTS_BESIDE_THE_LAN = [
  ["goes to the other side", { nodes: 3, tasks: [1], from: 3, cut: [3], to: [1, 2] }],
  ["leaves the only manager", { nodes: 3, tasks: [2], from: 1, cut: [1], to: [2, 3] }],
  ["goes to the second of two nodes", { nodes: 2, tasks: [1], from: 2, cut: [2], to: [1] }],
  ["leaves the manager of two nodes", { nodes: 2, tasks: [2], from: 1, cut: [2], to: [2] }],
  ["goes to the task if all are alone", { nodes: 3, tasks: [2], from: 3, cut: [2, 3], to: [2] }],
  ["leaves a holder with some tasks", { nodes: 3, tasks: [1, 3], from: 3, cut: [3], to: [1, 2] }],
  ["stays with a holder with all tasks", { nodes: 3, tasks: [3], from: 3, cut: [3], to: [3] }],
  ["stays on the larger side", { nodes: 3, tasks: [3], from: 2, cut: [3], to: [2] }],
  [
    "settles if no node has all tasks",
    { nodes: 3, tasks: [2, 3], from: 3, cut: [2, 3], to: [2, 3] },
  ],
] as const;

for (const [outcome, { nodes, tasks, from, cut, to }] of CUTS_BESIDE_THE_LAN)
  scenario(
    `if the nodes' network fails and their LAN works, a floating address ${outcome}`,
    { nodes, managers: 1 },
    async (stage) => {
      const { cluster } = stage;
      const nodeOf = (number: number) => cluster.nodes[number - 1] as SimNode;
      separateLANs.add(cluster.world);
      const [first, ...further] = tasks.map((number, at) => pinnedTo(nodeOf(number), at + 1));
      const { address, watch, holder } = await float(stage, first);
      for (const spec of further) await float(stage, spec);
      await watch(5_000);
      await moveAddress(cluster, nodeOf(1), address, `n${from}`);
      await watch(2_000);
      const ends = cut.map((number) => isolate(cluster, nodeOf(number).host));
      const seen = await watch(6_000);
      if (from === 3) assert.match(await problems(stage), /no reachable node holds the floating/);
      seen.push(...(await watch(19_000)));
      assert.ok(
        to.some((number) => nodeOf(number) === holder()),
        seen.join(),
      );
      if (to.length === 1 && to[0] === from) assert.deepEqual(seen, [`n${from}`, `n${from}`]);
      assert.deepEqual(await watch(25_000), [holder().name]);
      for (const end of ends) end();
      assert.deepEqual(await watch(10_000), [holder().name]);
      await stage.converge();
    },
  );

scenario(
  "a holder without a task keeps a floating address while the other node is off, or only its daemon",
  { nodes: 2, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const [n1, n2] = cluster.nodes as [SimNode, SimNode];
    const { address, watch } = await float(stage, pinnedTo(n2));
    await watch(5_000);
    await moveAddress(cluster, n1, address, n1.name);
    await n2.stopDaemon();
    assert.deepEqual(await watch(20_000), [n1.name]);
    n2.powerOff();
    assert.deepEqual(await watch(20_000), [n1.name]);
  },
);

scenario(
  "a floating address of a host name avoids the nodes whose proxy does not serve it",
  { nodes: 3, managers: 1 },
  async (stage) => {
    const Labels = { "weft.http.host": "a.test", "weft.http.tls": "off" };
    const { watch, holder, others } = await float(stage, { ...webSpec(1), Labels });
    await watch(3_000);
    const [first, [second, third]] = [holder(), others() as [SimNode, SimNode]];
    first.proxy.setProblems([{ kind: "port-conflict", port: 443 }]);
    second.proxy.setProblems([{ kind: "port-conflict", port: 80 }]);
    assert.deepEqual(await watch(10_000), [first.name]);
    first.proxy.setProblems([{ kind: "missing" }]);
    assert.equal((await watch(10_000)).length, 3);
    assert.equal(holder(), third);
    assert.match(await listing(stage, third), /passes over n\d: its proxy does not run/);
    third.powerOff();
    await watch(4_000);
    assert.match(await listing(stage, holder()), /is not fully served by/);
  },
);

scenario(
  "a floating address that another machine uses is reported, and taken when it is free",
  { nodes: 2, managers: 1 },
  async (stage) => {
    const { cluster } = stage;
    const { lan } = cluster.addNode();
    lan.foreign.add(floatingAddress(cluster));
    const { watch, holder, others } = await float(stage);
    assert.deepEqual(await watch(10_000), [""]);
    assert.match(await problems(stage), new RegExp(`in use by another machine, .* ${lan.mac}$`));
    lan.foreign.clear();
    assert.deepEqual(await watch(3_000), ["", holder().name]);
    assert.equal(await problems(stage), "");
    const [first, second] = [holder(), others()[0]];
    first.lan.hasCarrier = false;
    assert.equal((await watch(3_000)).at(-1), second?.name);
    first.lan.hasCarrier = true;
  },
);
