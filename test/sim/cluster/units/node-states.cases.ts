/** Each state of src/shared/cluster/nodes/README.md on each kind of node, as the clients of the other nodes experience it. */
import assert from "node:assert/strict";
import { ELECTION_MS } from "../../../../src/manager/etcd/elections.ts";
import { LABELS } from "../../../../src/shared/cluster/labels/label-table.ts";
import { holdersOf } from "../checks/floating.ts";
import {
  SHORT_SILENCE_MS,
  SILENCES,
  type Silence,
  surviveSilence,
} from "../checks/short-silences.ts";
import type { Cluster } from "../cluster.ts";
import { type Program, TARGET_PORT } from "../edges/programs.ts";
import { restartSlowly } from "../faults/engines.ts";
import { swap } from "../faults/hosts.ts";
import type { SimNode } from "../node.ts";
import { floatingAddress } from "../operations/floating.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create } from "../operations/services.ts";
import { NETWORK, webSpec } from "../operations/specs.ts";
import { allArrivals } from "../packets.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const STEP_MS = 20;
const ONLY_PORT = 8081;
const Image = "quick:latest";
const Networks = [{ Target: NETWORK }];
const published = (PublishedPort: number) => ({
  Ports: [{ TargetPort: TARGET_PORT, PublishedPort }],
});

/** A node with one of several replicas, one that has no published port, and a service's only task, which has data. */
async function setUp(
  stage: Stage,
  choose: (cluster: Cluster, address: string) => SimNode | undefined,
) {
  const { cluster, random, converge } = stage;
  const address = floatingAddress(cluster);
  const spread = {
    TaskTemplate: { ContainerSpec: { Image }, Networks },
    Mode: { Replicated: { Replicas: cluster.nodes.length } },
  };
  await converge();
  await create(cluster, random, {
    ...spread,
    Name: "web1",
    Labels: { [LABELS.floating.name]: address },
    EndpointSpec: published(8080),
  });
  await create(cluster, random, { ...spread, Name: "web2" });
  await converge();
  const node = choose(cluster, address) as SimNode;
  await create(cluster, random, {
    Name: "files1",
    Labels: { "weft.http.host": "files.test", "weft.http.port": "80", "weft.http.tls": "off" },
    TaskTemplate: {
      ContainerSpec: { Image, Mounts: [{ Type: "bind", Source: "/srv", Target: "/srv" }] },
      Placement: { Constraints: [`node.id==${node.nodeID}`] },
      Networks,
      // As Docker's CLI sends it for `--restart-condition on-failure`.
      RestartPolicy: { Condition: "on-failure", Delay: 5e9 },
    },
    Mode: { Replicated: { Replicas: 1 } },
    EndpointSpec: published(ONLY_PORT),
  });
  await converge();
  // For its first 20 s with a leader, each node would decide by itself.
  await cluster.world.sleep(20_000);
  const others = cluster.nodes.filter((other) => other !== node);
  const taskOf = (name: string) =>
    [...node.engine.programs.values()].find(({ service }) => service === name) as Program;
  const [replica, inner, only] = [taskOf("web1"), taskOf("web2"), taskOf("files1")];
  const startedAt = cluster.world.now;
  return {
    ...stage,
    node,
    others,
    address,
    replica,
    inner,
    only,
    hasLeader: cluster.managers.some((manager) => manager !== node),
    /** Checks each of the other nodes at every step, until this time after the failure's beginning. */
    upTo: async (seconds: number, check: (other: SimNode) => void = () => {}) => {
      while (cluster.world.now < startedAt + seconds * 1_000) {
        others.forEach(check);
        await cluster.world.sleep(STEP_MS);
      }
    },
    /** The only task keeps its connections, and gets the new ones. */
    keepsOnly: (other: SimNode) =>
      assert.deepEqual(statesAt(other, only), ["live", "live"], other.name),
    avoidsReplicas: (other: SimNode) => {
      for (const task of [replica, inner])
        assert.ok(
          !statesAt(other, task).includes("live"),
          `${other.name} uses ${task.config.name}`,
        );
    },
    replicasElsewhere: () =>
      cluster.programs.filter(({ service, host }) => service === "web1" && host !== node.host)
        .length,
  };
}

type Scene = Awaited<ReturnType<typeof setUp>>;

/** The task's endpoints behind its published port and its virtual IP. A kernel resets the connections of a missing one. */
function statesAt({ kernel: { view } }: SimNode, { config }: Program): readonly string[] {
  return [...(view?.services ?? []), ...(view?.networks ?? []).flatMap(({ services }) => services)]
    .flatMap(({ endpoints }) => endpoints)
    .flatMap(({ taskID, state }) => (taskID === config.taskID ? state : []));
}

function isAwaited({ kernel: { view } }: SimNode): boolean {
  return (view?.networks ?? [])
    .flatMap(({ services }) => services)
    .some(({ serviceName, awaited }) => serviceName === "files1" && awaited === true);
}

async function hangs(scene: Scene): Promise<void> {
  const { cluster, node, others, upTo, keepsOnly } = scene;
  // A hung leader is declared down by the next one, whose times begin with its election.
  const electionS = cluster.leader === node && scene.hasLeader ? (2 * ELECTION_MS) / 1_000 : 0;
  const resume = node.hang();
  await upTo(10, keepsOnly);
  assert.equal(holdersOf(cluster, scene.address).filter((holder) => holder !== node).length, 1);
  await upTo(20, (other) => {
    keepsOnly(other);
    scene.avoidsReplicas(other);
  });
  await upTo(20 + electionS, scene.avoidsReplicas);
  if (scene.hasLeader) {
    assert.equal(scene.replicasElsewhere(), others.length + 1);
    assert.match(cluster.objectOf(node)?.status.message ?? "", /hangs/);
  }
  await upTo(30 + electionS, scene.avoidsReplicas);
  await upTo(40 + electionS, (other) => assert.deepEqual(statesAt(other, scene.only), []));
  resume();
}

const pausesFor = (seconds: number) => async (scene: Scene) => {
  const { node, others, upTo, keepsOnly } = scene;
  node.host.pause();
  await upTo(seconds, keepsOnly);
  for (const other of others) {
    scene.avoidsReplicas(other);
    assert.ok(!isAwaited(other));
    assert.equal(other.proxy.view?.routes[0]?.suspect, true);
  }
  node.host.resume();
  await upTo(35, (other) => [other, node].forEach(keepsOnly));
  assert.ok(!others.some(isAwaited));
};

async function restartsEngine({ cluster, node, only, upTo }: Scene): Promise<void> {
  const started = new Set<Program>();
  const restart = restartSlowly(cluster, node);
  await upTo(0.2);
  await upTo(25, (other) => {
    for (const arrival of allArrivals(cluster, other, ONLY_PORT))
      assert.match(arrival.kind, /held|program/);
    if (node.engine.isStopping) assert.ok(node.engine.programs.size === 0 && isAwaited(other));
    for (const program of cluster.programs)
      if (program.service === only.service) started.add(program);
  });
  await restart;
  assert.equal(started.size, 1);
}

async function boots(scene: Scene): Promise<void> {
  const { node, upTo, only } = scene;
  node.powerOff();
  await upTo(3);
  node.powerOn(8_000);
  await upTo(20, (other) => {
    scene.avoidsReplicas(other);
    const isServed = scene.cluster.programs.some(
      ({ service, isListening }) => service === only.service && isListening,
    );
    const isSuspect = other.proxy.view?.routes[0]?.suspect === true;
    assert.ok(
      isServed || isSuspect || isAwaited(other),
      `${other.name} does not wait for the next task`,
    );
    assert.ok(
      !statesAt(other, only).includes("live") || isSuspect,
      `${other.name} counts the dead task as live`,
    );
  });
}

/** No client and no task may notice. */
async function unharmed({ upTo, replica, only, others, replicasElsewhere }: Scene): Promise<void> {
  await upTo(35, (other) => {
    for (const task of [replica, only]) assert.deepEqual(statesAt(other, task), ["live", "live"]);
    assert.equal(replicasElsewhere(), others.length);
  });
}

const STATES: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  "hangs: its clients go elsewhere within 10 s, and are reset within 30 s": hangs,
  "is paused for 4 s: an only task keeps its clients": pausesFor(4),
  "is paused for 20 s: an only task keeps its clients": pausesFor(20),
  async "is silent for 12 s: no task starts or stops"({ cluster, node }) {
    for (const silence of Object.keys(SILENCES) as Silence[])
      await surviveSilence(cluster, node, silence, SHORT_SILENCE_MS);
  },
  "restarts its Engine: an only task's clients wait, and it starts once": restartsEngine,
  "boots after a power failure: no dead task returns": boots,
  "stalls for 5 s at a time: it keeps its tasks and clients": (scene) =>
    Promise.all([swap(scene.cluster, scene.node, 5_000), unharmed(scene)]),
  async "has a stalled disk: it keeps its tasks and clients"(scene) {
    const { disk } = scene.node.host;
    disk.delayMs += 30_000;
    await unharmed(scene);
    disk.delayMs -= 30_000;
  },
};

const ONE = { nodes: 3, managers: 1 };
const THREE = { nodes: 3, managers: 3 };
const worker = ({ nodes }: Cluster) => nodes[2];
const ROLES = [
  ["a worker", ONE, worker],
  ["the only manager", ONE, ({ leader }: Cluster) => leader],
  ["the leader", THREE, ({ leader }: Cluster) => leader],
  [
    "another manager",
    THREE,
    ({ managers, leader }: Cluster) => managers.find((one) => one !== leader),
  ],
  [
    "a floating address' holder",
    ONE,
    (cluster: Cluster, address: string) => holdersOf(cluster, address)[0],
  ],
] as const;

for (const [role, size, choose] of ROLES) {
  for (const [state, play] of Object.entries(STATES)) {
    scenario(`${role} ${state}`, size, async (stage) => {
      await play(await setUp(stage, choose));
      await stage.converge();
    });
  }
}

scenario(
  "a node without a daemon is not hung, also if its keeper answers no probes",
  ONE,
  async (stage) => {
    const scene = await setUp(stage, worker);
    const { daemon, keeper, services } = scene.node;
    daemon?.pause();
    services.post(15_000, () => void keeper.answerProbes(undefined));
    await unharmed(scene);
  },
);

scenario(
  "a node without a daemon is not down when its last task stops, but when its host dies",
  { nodes: 3, managers: 1 },
  async ({ cluster, random, converge }) => {
    await converge();
    await create(cluster, random, webSpec(3, "slow:latest"));
    await converge();
    const [leader, node] = cluster.nodes as [SimNode, SimNode];
    const [program] = node.engine.programs.values();
    const state = async () =>
      (await cluster.ask<{ Status: { State: string } }>(leader, "GET", `/nodes/${node.nodeID}`))
        .Status.State;
    await setAvailability(cluster, random, node, "drain");
    const isServing = () => (program?.isListening === false ? undefined : "the task serves");
    assert.equal(await cluster.until(30_000, isServing), undefined);
    node.daemon?.kill();
    assert.equal(node.engine.programs.size, 1, "the task outlasts the daemon");
    // Other tasks would stop without waiting for a node that is down, although its kernel sends them clients.
    for (let ms = 0; ms < 20_000; ms += 200) {
      assert.notEqual(await state(), "down", `after ${ms} ms`);
      await cluster.world.sleep(200);
    }
    assert.deepEqual([node.engine.programs.size, await state()], [0, "unknown"]);
    node.powerOff();
    await cluster.world.sleep(17_000);
    assert.equal(await state(), "down");
  },
);

scenario(
  "a longer heartbeat period delays a dead node's replacements, and not its clients",
  ONE,
  async (stage) => {
    const { cluster } = stage;
    const leader = cluster.leader as SimNode;
    const { Spec, Version } = await cluster.ask<{ Spec: object; Version: { Index: number } }>(
      leader,
      "GET",
      "/swarm",
    );
    await cluster.ask(leader, "POST", `/swarm/update?version=${Version.Index}`, {
      ...Spec,
      Dispatcher: { HeartbeatPeriod: 20e9 },
    });
    const { node, upTo, avoidsReplicas, replicasElsewhere, replica } = await setUp(stage, worker);
    node.powerOff();
    await upTo(3);
    await upTo(25, (other) => assert.deepEqual(statesAt(other, replica), ["draining", "draining"]));
    await upTo(55, avoidsReplicas);
    assert.equal(replicasElsewhere(), 2);
    await upTo(67);
    assert.equal(replicasElsewhere(), 3);
  },
);

scenario("without a manager, the clients of a lost only task are refused", ONE, async (stage) => {
  const { cluster, node, upTo } = await setUp(stage, worker);
  const [manager, entry] = cluster.nodes as [SimNode, SimNode];
  await manager.stopDaemon();
  node.powerOff();
  await upTo(31);
  const kinds = Array.from(allArrivals(cluster, entry, ONLY_PORT), ({ kind }) => kind);
  assert.deepEqual([...new Set(kinds)], ["refused"]);
});

scenario(
  "a paused node's only task keeps its clients while the manager restarts",
  ONE,
  async (stage) => {
    const { node, others, upTo, keepsOnly } = await setUp(stage, worker);
    const [manager, client] = others as [SimNode, SimNode];
    node.host.pause();
    await upTo(6);
    await manager.stopDaemon();
    manager.startDaemon();
    await upTo(15, () => keepsOnly(client));
    node.host.resume();
    await upTo(35, () => keepsOnly(client));
  },
);

/** Cuts only the path between the leader and the scene's node. The client is a node that reaches both. */
function breakPath({ cluster, node, others }: Scene) {
  const { network } = cluster.world;
  const leader = cluster.leader as SimNode;
  const ends = [network.cut(leader.host, node.host), network.cut(node.host, leader.host)];
  const client = others.find((other) => other !== leader) as SimNode;
  const repair = () => {
    for (const end of ends) end();
  };
  return { leader, client, repair };
}

for (const size of [ONE, { nodes: 4, managers: 3 }]) {
  scenario(
    `a broken path to the leader of ${size.managers} costs an only task no client on other nodes, even if that manager restarts`,
    size,
    async (stage) => {
      const scene = await setUp(stage, ({ nodes, managers }) =>
        nodes.findLast((one) => !managers.includes(one)),
      );
      const { cluster, node, upTo, keepsOnly } = scene;
      const { leader, client, repair } = breakPath(scene);
      await upTo(60, () => keepsOnly(client));
      assert.equal(client.proxy.view?.routes[0]?.suspect, undefined, "no request waits");
      assert.deepEqual(statesAt(client, scene.replica), [], "a replaced task has no clients");
      assert.deepEqual(cluster.objectOf(node)?.networkProblems, [
        `it runs, but the path between it and the leader ${leader.name} is broken`,
      ]);
      await leader.stopDaemon();
      leader.startDaemon();
      await upTo(110, () => keepsOnly(client));
      repair();
      await upTo(140, () => keepsOnly(client));
      await stage.converge();
      assert.equal(cluster.objectOf(node)?.networkProblems, undefined);
    },
  );
}

scenario(
  "behind a broken path, pinned tasks without data keep their clients until their host dies",
  ONE,
  async (stage) => {
    const { cluster, random } = stage;
    const scene = await setUp(stage, worker);
    const Placement = { Constraints: [`node.id==${scene.node.nodeID}`] };
    const TaskTemplate = { ContainerSpec: { Image }, Networks, Placement };
    const modes = { web3: { Replicated: { Replicas: 1 } }, web4: { Global: {} } };
    for (const [Name, Mode] of Object.entries(modes))
      await create(cluster, random, { Name, Mode, TaskTemplate });
    await scene.upTo(10);
    const pinned = cluster.programs.filter(({ service }) => service in modes);
    const { client } = breakPath(scene);
    const states = () => pinned.flatMap((task) => statesAt(client, task));
    await scene.upTo(60, () => assert.deepEqual(states(), ["live", "live"]));
    scene.node.powerOff();
    await scene.upTo(90);
    assert.deepEqual(states(), []);
    assert.equal(cluster.objectOf(scene.node)?.networkProblems, undefined);
  },
);
