/** Whole clusters in situations that random seeds have found, or would seldom find. */

import assert from "node:assert/strict";
import { killHost } from "../checks/limits.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { update } from "../operations/operation.ts";
import { create } from "../operations/services.ts";
import { KINDS, type ServiceSpec, webSpec } from "../operations/specs.ts";
import { choosePolicy } from "../operations/volume-policy.ts";
import { scenario } from "../scenario.ts";

const THREE = { nodes: 3, managers: 1 };

scenario(
  "managers report the clock of a node only while it is wrong",
  THREE,
  async ({ cluster }) => {
    const [, right, wrong] = cluster.nodes as [SimNode, SimNode, SimNode];
    const problemsOf = (node: SimNode) => cluster.objectOf(node)?.networkProblems ?? [];
    wrong.host.wallClockOffsetMs = 100_000;
    await cluster.world.sleep(45_000);
    assert.deepEqual(problemsOf(right), []);
    assert.deepEqual(problemsOf(wrong), ["its clock is 100 s ahead of the manager's"]);
  },
);

scenario(
  "a task with a writable mount runs elsewhere 35 s after its host has died",
  THREE,
  async ({ cluster, random, converge }) => {
    const [first, ...others] = cluster.nodes as [SimNode, ...SimNode[]];
    await setAvailability(cluster, random, first, "drain");
    await create(cluster, random, { Name: "files1", ...KINDS.files(random) });
    await converge();
    await cluster.world.sleep(10_000);
    await killHost(cluster, others.find(({ engine }) => engine.programs.size > 0) as SimNode);
  },
);

for (const managers of [1, 3]) {
  scenario(
    `the tasks of the leader of ${managers} get no new connection 3 s after its host has died`,
    { nodes: 3, managers },
    async ({ cluster, random, converge }) => {
      await create(cluster, random, { ...webSpec(1), Mode: { Global: {} } });
      // The detection is slowest if the host dies right after a heartbeat.
      for (let phaseMs = 0; phaseMs < 600; phaseMs += 200) {
        await converge();
        await cluster.world.sleep(10_000 + phaseMs);
        await killHost(cluster, cluster.leader as SimNode);
      }
    },
  );
}

scenario(
  "lists of the cluster's objects cost no listing of the host's interfaces",
  { nodes: 1, managers: 1 },
  async ({ cluster, converge }) => {
    const [node] = cluster.nodes as [SimNode];
    await converge();
    const before = node.host.interfaceListings;
    for (let round = 0; round < 10; round++) {
      for (const path of ["/services", "/tasks", "/nodes"]) await cluster.ask(node, "GET", path);
    }
    // The daemon's own timers may list them meanwhile.
    const listings = node.host.interfaceListings - before;
    assert.ok(listings < 5, `${listings} listings for 30 requests`);
    const swarm = await cluster.ask(node, "GET", "/weft/node");
    assert.partialDeepStrictEqual(swarm, { NodeAddr: node.host.address, Error: "" });
  },
);

scenario(
  "a database moves when a new constraint excludes its node, which has just returned",
  THREE,
  async ({ cluster, random, converge }) => {
    const [first, ...others] = cluster.nodes as [SimNode, ...SimNode[]];
    await setAvailability(cluster, random, first, "drain");
    await choosePolicy(cluster, random, "leave");
    await create(cluster, random, { Name: "db1", ...KINDS.db(random) });
    await converge();
    const home = others.find(({ engine }) => engine.programs.size > 0) as SimNode;
    home.host.pause();
    await cluster.world.sleep(20_000);
    home.host.resume();
    await cluster.world.sleep(5_000);
    const Placement = { Constraints: [`node.hostname!=${home.name}`] };
    await update<ServiceSpec>(cluster, random, "/services/db1", (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, Placement },
    }));
    await converge();
    assert.equal(home.engine.programs.size, 0);
  },
);
