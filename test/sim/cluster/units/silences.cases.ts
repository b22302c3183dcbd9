/** When the tasks of a silent node are replaced, and what users read about it afterwards. */
import assert from "node:assert/strict";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import { surviveSilence } from "../checks/short-silences.ts";
import type { Cluster } from "../cluster.ts";
import { TARGET_PORT } from "../edges/programs.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { create } from "../operations/services.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const SIZE = { nodes: 2, managers: 1 };
const Image = "quick:latest";
const SERVICES = {
  web1: { TaskTemplate: { ContainerSpec: { Image } } },
  web2: { Labels: { "weft.failover.after": "0" }, TaskTemplate: { ContainerSpec: { Image } } },
  files1: {
    TaskTemplate: {
      ContainerSpec: { Image, Mounts: [{ Type: "bind", Source: "/srv", Target: "/srv" }] },
    },
  },
};
type Name = keyof typeof SERVICES;

/** Runs the only task of each service on the worker. */
async function onWorker({ cluster, random, converge }: Stage, ...names: readonly Name[]) {
  const [manager, worker] = cluster.nodes as [SimNode, SimNode];
  await converge();
  await setAvailability(cluster, random, manager, "pause");
  for (const Name of names)
    await create(cluster, random, {
      Name,
      ...SERVICES[Name],
      Mode: { Replicated: { Replicas: 1 } },
    });
  await converge();
  await setAvailability(cluster, random, manager, "active");
  return { manager, worker };
}

/** For each service, the seconds from now until its task runs on the node. */
async function arrivals(cluster: Cluster, node: SimNode): Promise<Record<string, number>> {
  const seconds: Record<string, number> = {};
  for (let second = 1; second <= 40; second++) {
    await cluster.world.sleep(1_000);
    for (const { service } of node.engine.programs.values()) seconds[service] ??= second;
  }
  return seconds;
}

function assertWithin(seconds: number | undefined, min: number, max: number): void {
  assert.ok(seconds !== undefined && seconds >= min && seconds <= max, `after ${seconds} s`);
}

async function errorsOf(cluster: Cluster, manager: SimNode): Promise<readonly string[]> {
  const tasks = await cluster.ask<{ Status: { Err?: string } }[]>(manager, "GET", "/tasks");
  return tasks.flatMap(({ Status }) => Status.Err ?? []).sort();
}

const why = (cluster: Cluster, manager: SimNode) =>
  cluster.ask<WhyAnswer>(manager, "GET", "/weft/why");

scenario(
  "silences: a dead node's task is replaced after 15 s, a writer after 30 s, and one with the label 0 at once",
  SIZE,
  async (stage) => {
    const { manager, worker } = await onWorker(stage, "web1", "web2", "files1");
    worker.powerOff();
    const { web1, web2, files1 } = await arrivals(stage.cluster, manager);
    assertWithin(web2, 2, 5);
    assertWithin(web1, 15, 18);
    assertWithin(files1, 31, 35);
  },
);

scenario("silences: a hung node's task is replaced after 15 s too", SIZE, async (stage) => {
  const { manager, worker } = await onWorker(stage, "web1");
  worker.hang();
  assertWithin((await arrivals(stage.cluster, manager))["web1"], 15, 18);
});

scenario("silences: a shorter heartbeat period shortens the wait", SIZE, async (stage) => {
  const { cluster } = stage;
  const { manager, worker } = await onWorker(stage, "web1");
  const { Spec, Version } = await cluster.ask<{ Spec: object; Version: { Index: number } }>(
    manager,
    "GET",
    "/swarm",
  );
  await cluster.ask(manager, "POST", `/swarm/update?version=${Version.Index}`, {
    ...Spec,
    Dispatcher: { HeartbeatPeriod: 1e9 },
  });
  await cluster.world.sleep(2_000);
  worker.powerOff();
  assertWithin((await arrivals(cluster, manager))["web1"], 3, 5);
  assert.deepEqual(await errorsOf(cluster, manager), [`${worker.name} did not answer for 3 s`]);
});

scenario("silences: a host that has shut down is not waited for", SIZE, async (stage) => {
  const { cluster } = stage;
  const { manager, worker } = await onWorker(stage, "web1");
  await worker.stopDaemon({ isHostStopping: true });
  worker.powerOff();
  await cluster.world.sleep(4_000);
  assert.equal(cluster.objectOf(worker)?.status.state, "down");
  assert.equal(manager.engine.programs.size, 1);
});

scenario(
  "silences: a host that boots within the wait gets its successor at once",
  SIZE,
  async (stage) => {
    const { cluster } = stage;
    const { worker } = await onWorker(stage, "web1");
    worker.powerOff();
    await cluster.world.sleep(4_000);
    worker.powerOn(10);
    await cluster.world.sleep(6_000);
    assert.equal(cluster.programs.length, 1);
  },
);

scenario(
  "silences: a node without its daemon keeps its task through a pause",
  SIZE,
  async (stage) => {
    const { cluster } = stage;
    const { worker } = await onWorker(stage, "web1");
    worker.daemon?.kill();
    await cluster.world.sleep(60_000);
    for (const silence of ["is cut off", "hangs"] as const)
      await surviveSilence(cluster, worker, silence, 12_000);
  },
);

scenario(
  "silences: a daemon that stops for a second three times, with 5 % packet loss, is never down and keeps its task",
  { nodes: 3, managers: 1 },
  async ({ cluster, random, converge }) => {
    const { world, nodes } = cluster;
    const TaskTemplate = { ContainerSpec: { Image } };
    await converge();
    await create(cluster, random, { Name: "web1", TaskTemplate, Mode: { Global: {} } });
    await converge();
    const worker = nodes[2] as SimNode;
    const programs = new Set(cluster.programs);
    const watch = async (forMs: number) => {
      for (let left = forMs; left > 0; left -= 100) {
        await world.sleep(100);
        for (const node of nodes) assert.notEqual(cluster.objectOf(node)?.status.state, "down");
        assert.equal(programs.symmetricDifference(new Set(cluster.programs)).size, 0);
      }
    };
    const repairs = nodes
      .slice(0, 2)
      .flatMap(({ host }) => [
        world.network.impair(host, worker.host, { loss: 0.05 }),
        world.network.impair(worker.host, host, { loss: 0.05 }),
      ]);
    for (let pause = 0; pause < 3; pause++) {
      worker.daemon?.pause();
      await watch(1_000);
      worker.daemon?.resume();
      await watch(1_000);
    }
    for (const repair of repairs) repair();
    await watch(25_000);
    assert.deepEqual(
      nodes.map((node) => cluster.objectOf(node)?.status.state),
      ["ready", "ready", "ready"],
    );
  },
);

scenario(
  "silences: a replaced task names its cause, also after its node's return",
  SIZE,
  async (stage) => {
    const { cluster } = stage;
    const { manager, worker } = await onWorker(stage, "web1");
    worker.host.pause();
    await cluster.world.sleep(20_000);
    worker.host.resume();
    await stage.converge();
    const absence = `${worker.name} did not answer for 15 s`;
    assert.deepEqual(await errorsOf(cluster, manager), [absence]);
    const { Services, Nodes, Remarks } = await why(cluster, manager);
    const remarks = [`${absence}, so Weft replaced web1.1`];
    assert.deepEqual([Nodes, Remarks], [[], remarks]);
    assert.deepEqual(
      Services.map((service) => [service.Condition, service.Remarks]),
      [["healthy", remarks]],
    );
  },
);

scenario(
  "silences: a short one is a remark for an hour, and a daemon's restart is none",
  SIZE,
  async (stage) => {
    const { cluster } = stage;
    const { manager, worker } = await onWorker(stage, "web1");
    await worker.stopDaemon();
    await cluster.world.sleep(5_000);
    worker.startDaemon();
    await stage.converge();
    assert.equal((await why(cluster, manager)).Remarks, undefined);
    await surviveSilence(cluster, worker, "is paused", 8_000);
    await surviveSilence(cluster, worker, "hangs", 4_000);
    const { Nodes, Remarks = [] } = await why(cluster, manager);
    assert.deepEqual([Nodes, await errorsOf(cluster, manager)], [[], []]);
    assert.match(Remarks.join(), /was silent for a short time \((8|9) s, (4|5) s\)/);
    for (const { host } of cluster.nodes) host.wallClockOffsetMs += 3_600_000;
    assert.equal((await why(cluster, manager)).Remarks, undefined);
  },
);

scenario(
  "silences: Docker's API shows a silent node's tasks unchanged until it is down, and Weft's shows the silence",
  SIZE,
  async (stage) => {
    const { cluster, random } = stage;
    const { manager, worker } = await onWorker(stage, "web1", "files1");
    await create(cluster, random, {
      Name: "web3",
      TaskTemplate: { ContainerSpec: { Image } },
      Mode: { Global: {} },
      EndpointSpec: { Ports: [{ TargetPort: TARGET_PORT, PublishedPort: 8080 }] },
    });
    await stage.converge();
    const get = <Answer>(path: string) => cluster.ask<Answer>(manager, "GET", path);
    const wanted = `/tasks?filters=${encodeURIComponent('{"desired-state":["running"]}')}`;
    const shown = async () => ({
      tasks: (await get<{ Status: { State: string } }[]>(wanted)).map(({ Status }) => Status),
      counts: (await get<{ ServiceStatus: object }[]>("/services?status=true")).map(
        ({ ServiceStatus }) => ServiceStatus,
      ),
    });
    const before = await shown();
    worker.powerOff();
    for (let second = 1; second <= 12; second++) {
      await cluster.world.sleep(1_000);
      assert.deepEqual(await shown(), before, `after ${second} s`);
    }
    const { Services } = await why(cluster, manager);
    assert.equal(Services.length, 3);
    for (const { Causes } of Services) assert.match(JSON.stringify(Causes), /is silent/);
    await cluster.world.sleep(8_000);
    const states = (await shown()).tasks.map(({ State }) => State);
    assert.deepEqual(states.sort(), ["pending", "running", "running"]);
  },
);
