import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { makeTask } from "../testing/fakes.ts";
import { containerConfigOf } from "./container-config.ts";

const NODE = {
  nodeID: "node-1",
  hostname: "n1",
  platform: { architecture: "x86_64", os: "linux" },
};
const configOf = (task: Task) => containerConfigOf(task, NODE);

describe("a task's container", () => {
  it("is named by service, slot and task; by node where the slot is the node", () => {
    assert.equal(taskName(makeTask("t1")), "web.1.t1");
    const { slot: _slot, ...globalTask } = makeTask("t2");
    assert.equal(taskName(globalTask as Task), "web.node-1.t2");
  });

  it("gets the GPUs that its task has reserved, unless its label names others", () => {
    const assignedGenericResources = [
      { namedResourceSpec: { kind: "NVIDIA-GPU", value: "GPU-1" } },
      { namedResourceSpec: { kind: "licence", value: "a" } },
    ];
    const gpusWith = (value: string) => {
      const containerSpec = { image: "nginx", labels: { "weft.container.gpus": value } };
      const task = { ...makeTask("t1"), spec: { containerSpec, forceUpdate: 0 } };
      const { options } = configOf({ ...task, assignedGenericResources });
      return options?.gpus?.map(({ count, deviceIDs }) => [count, deviceIDs]);
    };
    assert.deepEqual(gpusWith("all"), [[0, ["GPU-1"]]]);
    assert.deepEqual(gpusWith("device=3"), [[0, ["3"]]]);
    assert.equal(gpusWith(""), undefined);
  });

  it("carries Docker's labels over any of the spec's", () => {
    const containerSpec = {
      image: "nginx",
      labels: { colour: "blue", "com.docker.swarm.task.id": "forged" },
    };
    const { labels } = configOf(makeTask("t1", { spec: { containerSpec, forceUpdate: 0 } }));
    assert.deepEqual(labels, {
      colour: "blue",
      "com.docker.swarm.node.id": "node-1",
      "com.docker.swarm.service.id": "service-1",
      "com.docker.swarm.service.name": "web",
      "com.docker.swarm.task": "",
      "com.docker.swarm.task.id": "t1",
    });
  });

  it("has 10 seconds to stop unless the spec sets another time", () => {
    assert.equal(configOf(makeTask("t1")).stopGraceMs, 10_000);
    const containerSpec = { image: "nginx", stopGracePeriod: 250_000_000 };
    const spec = { containerSpec, forceUpdate: 0 };
    assert.equal(configOf(makeTask("t1", { spec })).stopGraceMs, 250);
  });

  it("has its address without prefix length, and the Engine's own bridge where there is none", () => {
    assert.deepEqual(configOf(makeTask("t1")).networks, [
      { name: "ingress", addresses: ["10.0.0.1"], isMesh: true },
    ]);
    const plain = makeTask("t1", { networksAttachments: [] });
    assert.equal("networks" in configOf(plain), false);
  });

  it("turns lines of a hosts file into names with addresses", () => {
    const containerSpec = { image: "nginx", hosts: ["10.1.2.3 one two", "  fd00::1\tthree "] };
    const { extraHosts } = configOf(makeTask("t1", { spec: { containerSpec, forceUpdate: 0 } }));
    assert.deepEqual(extraHosts, ["one:10.1.2.3", "two:10.1.2.3", "three:fd00::1"]);
  });

  it("is what Linux does for the isolation process, and none for hyperv", () => {
    const isolated = (isolation: string) =>
      makeTask("t1", {
        spec: {
          containerSpec: { image: "nginx:latest", isolation: isolation as "default" },
          forceUpdate: 0,
        },
      });
    assert.deepEqual(configOf(isolated("process")), configOf(makeTask("t1")));
    assert.throws(() => configOf(isolated("hyperv")), /invalid isolation 'hyperv' on linux$/);
  });

  it("names the task's generic resources in its environment", () => {
    const assignedGenericResources = [{ namedResourceSpec: { kind: "gpu", value: "UUID1" } }];
    const containerSpec = { image: "nginx", env: ["A=1"] };
    const spec = { containerSpec, forceUpdate: 0 };
    const { env } = configOf(makeTask("t1", { spec, assignedGenericResources }));
    assert.deepEqual(env, ["A=1", "DOCKER_RESOURCE_GPU=UUID1"]);
  });
});

it("a service's label gives its tasks the Engine's own socket", () => {
  const configWith = (labels: Readonly<Record<string, string>>) =>
    configOf({ ...makeTask("t1"), serviceAnnotations: { name: "web", labels } });
  assert.equal(configWith({ "weft.docker.socket": "engine" }).engineSocket, true);
  assert.equal(configWith({}).engineSocket, undefined);
});
