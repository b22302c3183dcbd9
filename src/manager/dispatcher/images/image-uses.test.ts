/** The image of an undone version, which only a task still names. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskState } from "../../../shared/cluster/objects.ts";
import { makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import { keyOf } from "../../../shared/protocol/image-keys.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { pinnedImages } from "./copy-plan.ts";
import { changesImageUses, imageUses } from "./image-uses.ts";

const versionOf = (tag: string) => ({
  containerSpec: { image: `weft.invalid/shop/web:${tag}` },
  pinnedImage: { id: `sha256:${tag}`, content: tag, architecture: "amd64" },
});
const UNDONE = versionOf("b");
const SERVICE = makeService({ task: versionOf("a") });

const taskIn = (desiredState: TaskState, state: TaskState) =>
  makeTask({ id: "t", serviceID: SERVICE.id, nodeID: "n1", spec: UNDONE, desiredState, state });

for (const [desiredState, state, isKept] of [
  ["ready", "preparing", true],
  ["running", "running", true],
  ["shutdown", "assigned", true],
  ["shutdown", "preparing", true],
  ["shutdown", "pending", false],
  ["shutdown", "running", false],
  ["shutdown", "failed", false],
] as const)
  test(`the image ${isKept ? "stays" : "goes"} if its task is ${state}, with the desired state ${desiredState}`, async () => {
    const store = createMemoryStore();
    await store.update((tx) => {
      tx.put("service", SERVICE);
      tx.put("task", taskIn(desiredState, state));
    });
    const hasName = imageUses(store.view()).needed.includes(keyOf(UNDONE.containerSpec.image));
    const hasCopies = pinnedImages(store.view()).has(UNDONE.pinnedImage.id);
    assert.deepEqual({ hasName, hasCopies }, { hasName: isKept, hasCopies: isKept });
  });

test("the image goes with its service, although the tasks are stopped later", async () => {
  const store = createMemoryStore();
  await store.update((tx) => tx.put("task", taskIn("running", "running")));
  assert.deepEqual(imageUses(store.view()).needed, []);
});

test("the end of a cancelled preparation changes the lists, and an ordinary start does not", () => {
  const changes = (desiredState: TaskState, from: TaskState, to: TaskState) => {
    const [old, object] = [taskIn(desiredState, from), taskIn(desiredState, to)];
    return changesImageUses({ action: "update", kind: "task", old, object });
  };
  assert.equal(changes("shutdown", "preparing", "shutdown"), true);
  assert.equal(changes("running", "preparing", "running"), false);
});
