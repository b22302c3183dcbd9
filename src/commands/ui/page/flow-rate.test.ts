import assert from "node:assert/strict";
import { test } from "node:test";
import { flowRate, type Sample } from "./flow-rate.ts";

const port = { Protocol: "tcp", PublishedPort: 80, TargetPort: 80, Endpoints: [] };

/** One count a second. Null is a sample without the node's answer. */
function rateOf(...counts: readonly (number | null)[]): number | undefined {
  const samples = counts.map((Opened, second): Sample => {
    const Kernels =
      Opened === null ? {} : { n1: { State: "live", Connections: 0, Opened } as const };
    const Endpoints = [{ TaskID: "a", Address: "", NodeID: "n1", Wanted: "live", Kernels }];
    const Services = [{ ID: "web", Name: "web", Ports: [{ ...port, Endpoints }] }];
    return { at: second * 1_000, answer: { Revision: 1, Nodes: [], Services } };
  });
  return flowRate(samples, { port, taskID: "a", nodeID: "n1" });
}

test("a rate needs two counts in a row, and a missing count is not 0", () => {
  assert.equal(rateOf(90, 93, 96), 3);
  assert.equal(rateOf(null, null, 96), undefined);
  assert.equal(rateOf(null, 93, 96), 3);
  assert.equal(rateOf(90, null, 0, 3), 3);
});
