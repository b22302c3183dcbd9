/** The simulated daemon has to stop as the real one does, which `test/e2e/slow/host-failures.test.ts` tests. */
import assert from "node:assert/strict";
import { DEFAULT_STOP_GRACE_MS } from "../../../../src/shared/cluster/services/service-defaults.ts";
import { STATUS_MESSAGES } from "../../../../src/shared/cluster/stored-texts.ts";
import { create } from "../operations/services.ts";
import { webSpec } from "../operations/specs.ts";
import { scenario } from "../scenario.ts";

/** The managers wait 5 s for a restarting daemon, and its next start can take 3 s. */
const STOPPED_MS_MAX = 2_000;

scenario(
  "a daemon stops without waiting for a task's grace period",
  { nodes: 2, managers: 1 },
  async ({ cluster, random, converge }) => {
    const { world } = cluster;
    await converge();
    await create(cluster, random, webSpec(2, "checked:latest"));
    await converge();
    const [node = assert.fail()] = cluster.nodes;
    const [program = assert.fail()] = node.engine.programs.values();
    program.isHanging = true;
    node.services.post(0, () => node.engine.setHealth(program.config.taskID, "unhealthy"));
    await world.sleep(2_000);
    assert.ok(!program.isListening, "the task has its stop signal");

    const from = world.now;
    assert.equal(await node.stopDaemon(), undefined);
    assert.ok(world.now - from < STOPPED_MS_MAX, `the stop takes ${world.now - from} ms`);
    assert.ok(!program.hasEnded, "the task keeps its grace period");
    node.startDaemon();
    await world.sleep(from + DEFAULT_STOP_GRACE_MS - world.now);
    assert.ok(program.hasEnded, "the first grace period counts");
    const { tasks } = node.weft?.life.running?.member.agent.facts.now ?? assert.fail();
    assert.equal(tasks.get(program.config.taskID)?.status.state, "failed");
    await converge();
  },
);

scenario(
  "a worker that leaves just after its daemon's start is down at once",
  { nodes: 2, managers: 1 },
  async ({ cluster, converge }) => {
    await converge();
    const [, node = assert.fail()] = cluster.nodes;
    const { nodeID } = node;
    await node.stopDaemon();
    node.startDaemon();
    while (node.weft?.life.running === undefined) await cluster.world.sleep(1);
    assert.ok(!node.weft.life.running.member.hasSession);
    await node.weft.life.leave(false);
    const { state, message } = cluster.objects?.get("node", nodeID)?.status ?? assert.fail();
    assert.deepEqual([state, message], ["down", STATUS_MESSAGES.left]);
  },
);
