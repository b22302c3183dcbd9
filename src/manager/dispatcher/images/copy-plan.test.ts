import assert from "node:assert/strict";
import { test } from "node:test";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { type ArchivePlan, planArchives } from "./copy-plan.ts";

const IMAGE = { id: "sha256:a", content: "a", architecture: "amd64" };
type State = "lacks" | "has" | "archived";

/** The nodes that are asked in each of three minutes, if none of them writes an archive. */
async function askedOf(states: readonly State[], image = IMAGE): Promise<string[]> {
  const store = createMemoryStore();
  const nodes = states.map((state, index) => ({
    nodeID: `n${index + 1}`,
    held: new Set(state === "lacks" ? [] : [image.id]),
    archived: new Set(state === "archived" ? [image.id] : []),
    pending: new Set<string>(),
  }));
  for (const { nodeID: id } of nodes) await store.update((tx) => tx.put("node", makeNode({ id })));
  let last: ArchivePlan = { asked: new Map(), passed: [], sinceMs: 0, isPostponed: false };
  return [0, 60_000, 120_000].map((nowMs) => {
    last = planArchives(store.view(), image, { nodes, last, isBeingCopied: false, nowMs });
    return [...last.asked.keys()].sort().join(" ");
  });
}

test("two archives are enough, however many nodes have the image", async () => {
  assert.deepEqual(await askedOf(["has", "archived", "archived"]), ["", "", ""]);
  assert.equal((await askedOf(["lacks", "has", "has", "has"]))[0], "n2 n3");
});

test("the nodes take turns until one has written the missing archive", async () => {
  assert.deepEqual(await askedOf(["archived", "lacks", "has"]), ["n3", "n2", "n3"]);
});

test("only a provider writes the archive of an image for another architecture", async () => {
  const image = { ...IMAGE, architecture: "arm64" };
  assert.deepEqual(await askedOf(["lacks", "has"], image), ["n2", "n2", "n2"]);
});
