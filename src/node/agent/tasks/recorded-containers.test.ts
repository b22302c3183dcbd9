import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { FakeNode } from "../testing/fake-node.ts";
import { makeMesh, makeTask } from "../testing/fakes.ts";
import { readRecordedContainers } from "./recorded-containers.ts";

async function nodeWithTask(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-recorded-"));
  const node = await new FakeNode(directory).start();
  t.after(async () => {
    await node.agent.stop();
    rmSync(directory, { recursive: true });
  });
  node.agent.onMesh(makeMesh(1));
  await node.assign(makeTask("t1"));
  return { directory, node, own: node.engine.containerOf("t1") ?? assert.fail("no container") };
}

test("a reset finds the IDs of the tasks' containers in the agent's file", async (t) => {
  const { directory, own } = await nodeWithTask(t);
  assert.deepEqual(await readRecordedContainers(directory), new Set([own.state.containerID]));
  assert.deepEqual(await readRecordedContainers(join(directory, "none")), new Set());
});

test("a signal to a user's copy of the container does not count for the task", async (t) => {
  const { node, own } = await nodeWithTask(t);
  node.engine.containers.set("copy", { ...own, state: { ...own.state, containerID: "copy" } });
  await node.engine.stop("copy", { stopGraceMs: 0 });
  await node.engine.remove("copy");
  await node.settle();
  assert.equal(node.agent.facts.now.tasks.get("t1")?.signalledAt, undefined);
  node.keeper.signals.push({ taskID: "t1", containerID: "copy", signal: "15" });
  await node.restart();
  node.engine.exit("t1", 0);
  await node.settle();
  assert.equal(node.reporter.statesOf("t1").at(-1), "complete");
});
