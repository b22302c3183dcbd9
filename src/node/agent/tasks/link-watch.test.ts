import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import type { NetworkID } from "../../../base/ids.ts";
import { makeOverlay, withOverlays } from "../../../shared/mesh/testing/mesh-parts.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { addressOf, makeMesh, makeTask } from "../testing/fakes.ts";
import { linksOf } from "./link-watch.ts";
import { CUT_OFF } from "./step.ts";

async function withNode(use: (node: FakeNode) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "weft-link-watch-"));
  const node = new FakeNode(directory);
  try {
    await node.start();
    node.agent.onMesh(makeMesh(1, [8080], ["t1", "t2"]));
    await node.assign(makeTask("t1"), makeTask("t2"));
    await use(node);
  } finally {
    await node.agent.stop();
    rmSync(directory, { recursive: true });
  }
}

function disconnectedOf(node: FakeNode, taskID: string): readonly string[] | undefined {
  return node.agent.facts.now.tasks.get(taskID)?.status.findings?.disconnected;
}

async function look(node: FakeNode): Promise<void> {
  node.clock.advance(1_000);
  await node.settle();
}

it("a task whose link was deleted fails with a clear message, and its container is stopped", async () => {
  await withNode(async (node) => {
    await look(node);
    assert.doesNotMatch(JSON.stringify(node.clock.pending()), /link-watch/, "no check at rest");
    node.datapath.lose([addressOf("t1")]);
    await look(node);
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    await look(node);
    assert.equal(
      node.reporter.lines.filter((reported) => reported === `t1 failed: ${CUT_OFF}`).length,
      1,
    );
    assert.equal(node.phaseOf("t1"), "exited");
    assert.equal(node.reporter.statesOf("t2").at(-1), "running");
    assert.equal(node.phaseOf("t2"), "running");
  });
});

it("a task whose link is missing for a moment continues", async () => {
  await withNode(async (node) => {
    for (const lost of [[addressOf("t1")], [], [addressOf("t1")], []]) {
      node.datapath.lose(lost);
      await look(node);
    }
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });
});

it("a task that ended by itself is reported as such, although its link disappeared first", async () => {
  await withNode(async (node) => {
    node.datapath.lose([addressOf("t1")]);
    await look(node);
    node.engine.exit("t1", 0);
    await look(node);
    assert.equal(node.reporter.statesOf("t1").at(-1), "complete");
  });
});

it("a task that the Engine has disconnected continues, and reports the network until it is back", async () => {
  await withNode(async (node) => {
    node.keeper.leave(addressOf("t1"));
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    assert.equal(node.phaseOf("t1"), "running");
    const networks = makeTask("t1").networksAttachments.map(({ network }) => network.id);
    assert.deepEqual(disconnectedOf(node, "t1"), networks);
    assert.equal(disconnectedOf(node, "t2"), undefined);
    await node.restart();
    assert.deepEqual(disconnectedOf(node, "t1"), networks);
    node.keeper.join(addressOf("t1"));
    await node.settle();
    assert.equal(disconnectedOf(node, "t1"), undefined);
  });
});

it("a task that ended by itself is reported as such, however long after its disconnection the Engine says so", async () => {
  await withNode(async (node) => {
    node.haveProcessesEnded = true;
    node.keeper.leave(addressOf("t1"));
    await node.wait();
    assert.equal(disconnectedOf(node, "t1"), undefined);
    node.engine.exit("t1", 0);
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "complete");
  });
});

it("a task has a place in each of its networks, and an address alone is none in an overlay network", () => {
  const task = makeTask("t1");
  const overlay = { id: "net1" as NetworkID, name: "app", overlay: true as const };
  const networksAttachments = [
    ...task.networksAttachments,
    { network: overlay, addresses: ["10.0.1.5/24", "fd00:1::5/64"] },
  ];
  const mesh = makeMesh(1, [8080], ["t1"]);
  const known = withOverlays(mesh, makeOverlay({ networkID: "net1" }));
  const both = { ...task, networksAttachments };
  assert.deepEqual(linksOf(both, known), [addressOf("t1"), "4097/10.0.1.5"]);
  assert.deepEqual(linksOf(both, mesh), [addressOf("t1")]);
});
