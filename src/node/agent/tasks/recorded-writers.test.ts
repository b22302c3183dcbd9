import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { readIfPresent } from "../../../base/disk/files.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { COPY_RECORDS_FILE } from "../copy-recorder.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { makeMesh, makeTask } from "../testing/fakes.ts";

async function startNode(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-writers-"));
  const node = await new FakeNode(directory).start();
  t.after(async () => {
    await node.agent.stop();
    rmSync(directory, { recursive: true });
  });
  node.agent.onMesh(makeMesh(1));
  return { node, path: join(directory, COPY_RECORDS_FILE) };
}

function writer(fields: Partial<Task> = {}): Task {
  const task = makeTask("t1");
  const mounts = [{ type: "volume", source: "data", target: "/data" } as const];
  const containerSpec = { ...task.spec.containerSpec, mounts };
  return { ...task, ...fields, spec: { ...task.spec, containerSpec } };
}

test("a writer's record is on the disk before its container starts", async (t) => {
  const { node, path } = await startNode(t);
  const start = node.engine.start.bind(node.engine);
  let stored: string | undefined;
  t.mock.method(node.engine, "start", (containerID: string) => {
    stored = readIfPresent(path);
    return start(containerID);
  });
  await node.assign(writer());
  assert.match(stored ?? "no file", /"taskID":"t1"/);
});

test("the Engine does not fill an empty volume whose files are required", async (t) => {
  const { node } = await startNode(t);
  node.engine.createVolume("data");
  node.programs.set("t1", { fillsVolumes: true });
  await node.assign(writer({ requiredFiles: ["data"] }));
  assert.equal(node.engine.containerOf("t1"), undefined);
  assert.equal(node.reporter.statesOf("t1").at(-1), "preparing");
  assert.deepEqual(node.agent.facts.now.description?.emptyVolumes, ["data"]);
});

test("a container whose files vanish after its creation starts only when they are back", async (t) => {
  const { node } = await startNode(t);
  node.engine.createVolume("data");
  node.engine.setFiles("data", true);
  await node.assign(writer({ requiredFiles: ["data"], desiredState: "ready" }));
  assert.equal(node.phaseOf("t1"), "created");
  node.engine.setFiles("data", false);
  await node.assign(writer({ requiredFiles: ["data"] }));
  await node.wait();
  assert.equal(node.phaseOf("t1"), "created");
  node.engine.setFiles("data", true);
  await node.wait();
  assert.equal(node.phaseOf("t1"), "running");
});
