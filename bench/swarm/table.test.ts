import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterCosts } from "./costs.ts";
import { renderSwarm } from "./table.ts";

const costs = (kind: ClusterCosts["kind"], request: number, atRest: number): ClusterCosts => {
  const rounds = [request, request * 2, request / 2];
  const requests = {
    "kept-local": rounds,
    "kept-remote": rounds,
    "new-local": rounds,
    "new-remote": rounds,
  };
  return { kind, requests, atRest };
};

test("names each figure above its limit", () => {
  const clusters = [costs("Docker Swarm", 100, 5), costs("Weft", 67, 15)];
  const text = renderSwarm({ kernels: [{ release: "trixie", kernel: "6.12", clusters }] });
  assert.match(text, /^kept connection, task on the entry node +100 +67 +0\.67 +0\.\d\d$/m);
  assert.match(text, /^all daemons at rest, millions in a second +5 +15 +3\.00 +–$/m);
  const excesses = text.split("\n").filter((line) => line.includes("is above"));
  assert.deepEqual(
    excesses.map((line) => line.replace(/ is above .*/, "")),
    [
      "Linux 6.12, kept connection, task on the entry node: 0.67",
      "Linux 6.12, kept connection, task on another node: 0.67",
    ],
  );
});

test("new connections have a limit of their own", () => {
  const clusters = [costs("Docker Swarm", 100, 5), costs("Weft", 81, 5)];
  const text = renderSwarm({ kernels: [{ release: "trixie", kernel: "6.12", clusters }] });
  assert.match(text, /new connection, task on another node: 0\.81 is above 0\.80$/m);
});
