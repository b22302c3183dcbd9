import assert from "node:assert/strict";
import { test } from "node:test";
import {
  claimResources,
  mergedResources,
  parseGenericResources,
  resourceVariables,
} from "./generic-resources.ts";

const offered = parseGenericResources(["gpu=2", "disk=fast", "disk=slow"]);
const want = (...terms: string[]) => parseGenericResources(terms);

test("a kind is a number or a list of names", () => {
  assert.deepEqual(offered, [
    { discreteResourceSpec: { kind: "gpu", value: 2 } },
    { namedResourceSpec: { kind: "disk", value: "fast" } },
    { namedResourceSpec: { kind: "disk", value: "slow" } },
  ]);
  for (const terms of [["gpu"], ["=1"], ["gpu="], ["a=b=c"], ["gpu=-1"], ["gpu=1", "gpu=2"]]) {
    assert.throws(() => parseGenericResources(terms), /KIND=VALUE|give one number/, terms.join());
  }
});

test("a task gets what others do not use, or nothing", () => {
  const first = claimResources(offered, [], want("gpu=1", "disk=1"));
  assert.deepEqual(resourceVariables(first ?? []), [
    "DOCKER_RESOURCE_GPU=1",
    "DOCKER_RESOURCE_DISK=fast",
  ]);
  const second = claimResources(offered, first ?? [], want("gpu=1", "disk=1"));
  assert.deepEqual(resourceVariables(second ?? [])[1], "DOCKER_RESOURCE_DISK=slow");
  const used = [...(first ?? []), ...(second ?? [])];
  for (const kind of ["gpu=1", "disk=1", "fpga=1"]) {
    assert.equal(claimResources(offered, used, want(kind)), undefined, kind);
  }
  assert.deepEqual(claimResources(offered, used, want("gpu=0")), []);
});

test("a task gets several names in one variable, and cannot request a name", () => {
  const both = claimResources(offered, [], want("disk=2"));
  assert.deepEqual(resourceVariables(both ?? []), ["DOCKER_RESOURCE_DISK=fast,slow"]);
  assert.equal(claimResources(offered, [], want("disk=fast")), undefined);
  const twice = [...want("gpu=1"), ...want("gpu=2")];
  assert.equal(claimResources(offered, [], twice), undefined, "two requests of one kind add up");
});

test("the node's own configuration replaces kinds of its Engine", () => {
  assert.deepEqual(mergedResources(offered, want("gpu=a", "ram=1")), [
    { namedResourceSpec: { kind: "disk", value: "fast" } },
    { namedResourceSpec: { kind: "disk", value: "slow" } },
    { namedResourceSpec: { kind: "gpu", value: "a" } },
    { discreteResourceSpec: { kind: "ram", value: 1 } },
  ]);
});
