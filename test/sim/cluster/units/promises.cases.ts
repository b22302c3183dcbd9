/** The promises of docs/internals/architecture.md in fixed situations, so that each run of the tests has them. */
import assert from "node:assert/strict";
import { servedPorts } from "../checks/convergence.ts";
import type { Cluster } from "../cluster.ts";
import { ledgerOf, whileWriting } from "../managers/writers.ts";
import type { SimNode } from "../node.ts";
import { rotateRoot, setAvailability } from "../operations/nodes.ts";
import { create, scale } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };
const ON_WORKERS = {
  ...webSpec(1).TaskTemplate,
  Placement: { Constraints: ["node.role==worker"] },
};

const threeOf = ({ nodes }: Cluster) => nodes as [SimNode, SimNode, SimNode];
const hostsOfTasks = ({ programs }: Cluster) => programs.map(({ host }) => host.name).sort();
const taskIDs = ({ programs }: Cluster) => programs.map(({ config }) => config.taskID).sort();

/** Until the cluster next converges, clients connect at these nodes, and none may lose a request. */
function sendClients(cluster: Cluster, entries = cluster.nodes): void {
  cluster.calm = { entries: new Set(entries), ports: servedPorts(cluster) };
}

scenario(
  "a drained node's tasks move, and it takes new ones when it is active again",
  THREE,
  async ({ cluster, random, converge }) => {
    await create(cluster, random, webSpec(2));
    await converge();
    const drained = cluster.nodes.find(({ engine }) => engine.programs.size > 0) as SimNode;
    sendClients(cluster);
    await setAvailability(cluster, random, drained, "drain");
    await converge();
    assert.equal(drained.engine.programs.size, 0);
    await setAvailability(cluster, random, drained, "active");
    await scale(cluster, random, "web1", 3);
    await converge();
    assert.deepEqual(hostsOfTasks(cluster), ["n1", "n2", "n3"]);
  },
);

scenario(
  "a rotation of the root waits for a daemon that is away, and no request is lost",
  THREE,
  async ({ cluster, random, converge }) => {
    const [, , away] = threeOf(cluster);
    const stored = () => cluster.objects?.list("cluster")[0];
    await create(cluster, random, webSpec(3));
    await converge();
    const [before, tasks] = [stored()?.rootCACertificate, taskIDs(cluster)];
    sendClients(cluster);
    await away.stopDaemon();
    await rotateRoot(cluster, random);
    await cluster.world.sleep(10_000);
    assert.equal(stored()?.rootCACertificate, before);
    away.startDaemon();
    await converge();
    assert.notEqual(stored()?.rootCACertificate, before);
    assert.deepEqual(taskIDs(cluster), tasks);
  },
);

scenario(
  "new clients of a service's only task wait while its host shuts down",
  THREE,
  async ({ cluster, random, converge }) => {
    await create(cluster, random, { ...webSpec(1), TaskTemplate: ON_WORKERS });
    await converge();
    const stopping = cluster.nodes.find(({ engine }) => engine.programs.size > 0) as SimNode;
    sendClients(
      cluster,
      cluster.nodes.filter((node) => node !== stopping),
    );
    await stopping.stopDaemon({ isHostStopping: true });
    stopping.powerOff();
    await cluster.world.sleep(20_000);
    assert.ok(cluster.counts.has("connections that waited"));
    stopping.powerOn();
    await converge();
  },
);

scenario(
  "a manager that was cut off for some seconds keeps all tasks that were not replaced",
  THREE,
  async ({ cluster, random, converge }) => {
    const [manager, ...workers] = threeOf(cluster);
    const { network } = cluster.world;
    await create(cluster, random, { ...webSpec(2), TaskTemplate: ON_WORKERS });
    await converge();
    const before = taskIDs(cluster);
    sendClients(cluster, workers);
    const repairs = workers.flatMap(({ host }) => [
      network.cut(manager.host, host),
      network.cut(host, manager.host),
    ]);
    const isDown = (node: SimNode) => cluster.objectOf(node)?.status.state === "down";
    const problem = () => (workers.every(isDown) ? undefined : "a worker is not down");
    assert.equal(await cluster.until(20_000, problem), undefined);
    for (const repair of repairs) repair();
    await converge();
    assert.deepEqual(taskIDs(cluster), before);
  },
);

scenario(
  "kill -9 of the only manager loses no acknowledged write",
  { nodes: 1, managers: 1 },
  async ({ cluster, random, converge }) => {
    const [manager] = threeOf(cluster);
    const nodes = [manager, manager, manager];
    for (const afterMs of [7, 23, 60]) {
      await whileWriting({ cluster, random, nodes, pauseMs: { min: 1, max: 5 } }, async () => {
        await cluster.world.sleep(afterMs);
        manager.daemon?.kill();
      });
      manager.startDaemon();
      await converge();
    }
    const { configs } = ledgerOf(cluster);
    assert.ok(configs.size > 10, `${configs.size} writes`);
    for (const [id, { name, isPresent }] of configs)
      assert.equal(cluster.objects?.get("config", id) !== undefined, isPresent, name);
  },
);
