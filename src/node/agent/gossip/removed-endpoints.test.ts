import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import { makeMeshEndpoint, makeOverlay } from "../../../shared/mesh/testing/mesh-parts.ts";
import { RemovedEndpoints } from "./removed-endpoints.ts";

const NODE = {
  nodeID: "n1",
  index: 1,
  underlayAddress: "192.168.9.1",
  overlayAddress: "10.255.0.1",
  addresses: [],
};
const ENDED = new Set("abcdefghi");

/** Each letter is an endpoint on the node with this index. */
function meshOf(letters: string, nodeIndex = NODE.index): Mesh {
  const containers = Array.from(letters, (taskID) => makeMeshEndpoint({ taskID, nodeIndex }));
  return { revision: 1, nodes: [NODE], networks: [makeOverlay({ containers })] };
}

test("a removed endpoint is remembered for a minute", () => {
  const removed = new RemovedEndpoints("n1");
  const rest = meshOf("b");
  assert.deepEqual(removed.update(meshOf("ab"), ENDED, 0), []);
  assert.deepEqual(removed.update(rest, ENDED, 1_000), ["a"]);
  assert.deepEqual(removed.update(rest, ENDED, 60_999), ["a"]);
  assert.deepEqual(removed.update(rest, ENDED, 61_000), []);
});

test("an endpoint that managers list again is forgotten", () => {
  const removed = new RemovedEndpoints("n1");
  removed.update(meshOf("ab"), ENDED, 0);
  removed.update(meshOf(""), ENDED, 0);
  assert.deepEqual(removed.update(meshOf("a"), ENDED, 0), ["b"]);
});

test("other nodes' endpoints do not count", () => {
  const removed = new RemovedEndpoints("n1");
  removed.update(meshOf("a", 2), ENDED, 0);
  assert.deepEqual(removed.update(meshOf(""), ENDED, 0), []);
});

test("only the newest eight are remembered", () => {
  const removed = new RemovedEndpoints("n1");
  removed.update(meshOf("abcdefghi"), ENDED, 0);
  removed.update(meshOf("abcdefgh"), ENDED, 0);
  assert.equal(removed.update(meshOf(""), ENDED, 0).join(""), "abcdefgh");
});

test("an endpoint that lives at its removal does not count, even if it had lost its link before", () => {
  const removed = new RemovedEndpoints("n1");
  removed.update(meshOf("ab"), ENDED, 0);
  removed.update(meshOf("ab"), new Set("b"), 0);
  assert.deepEqual(removed.update(meshOf(""), new Set(), 0), ["b"]);
});
