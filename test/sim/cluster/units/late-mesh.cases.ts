/** A node that reaches no manager keeps its old mesh, while the other nodes get newer ones. */
import assert from "node:assert/strict";
import type { SimNode } from "../node.ts";
import { create } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";

const STEP_MS = 200;

scenario(
  "a node without a session does not return to a task that has ended",
  { nodes: 4, managers: 1 },
  async ({ cluster, random, converge }) => {
    const { world } = cluster;
    await converge();
    await create(cluster, random, webSpec(4));
    await converge();
    const [manager, owner, late] = cluster.nodes as [SimNode, SimNode, SimNode];
    const [program] = owner.engine.programs.values();
    const { meshAddress = "", config } = program ?? assert.fail();
    const isUsed = () => late.kernel.state.endpoints.get(meshAddress) === "live";
    assert.ok(isUsed());

    const heal = world.network.cut(manager.host, late.host);
    owner.services.post(0, () => owner.engine.exit(config.taskID, 1));
    for (let ms = STEP_MS; ms < 60_000; ms += STEP_MS) {
      await world.sleep(STEP_MS);
      assert.ok(!isUsed(), `${late.name} uses the task ${ms} ms after its end`);
    }
    heal();
    await converge();

    await world.sleep(121_000);
    const gossip = late.weft?.life.running?.member.membership;
    assert.deepEqual(gossip?.goneTasks(owner.nodeID ?? ""), [], "the announcement ends");
  },
);
