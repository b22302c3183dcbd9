import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import type { NetworkID } from "../../base/ids.ts";
import type { PortConfig, Task, TaskState } from "../../shared/cluster/objects.ts";
import { makeOverlay, mapServices, withOverlays } from "../../shared/mesh/testing/mesh-parts.ts";
import type { TaskLogMessage } from "../../shared/protocol/assignment.ts";
import { IncompleteContainerError } from "../engine/engine.ts";
import { FactTable } from "./facts.ts";
import { STOPPED } from "./tasks/step.ts";
import type { TaskSockets } from "./tasks/task-sockets.ts";
import { FakeNode } from "./testing/fake-node.ts";
import { addressOf, makeMesh, makeTask } from "./testing/fakes.ts";

let directory: string;
let nodes: FakeNode[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-agent-"));
  nodes = [];
});
afterEach(async () => {
  for (const node of nodes) await node.agent.stop();
  rmSync(directory, { recursive: true });
});

function makeNode(): FakeNode {
  const node = new FakeNode(directory);
  nodes.push(node);
  return node;
}

const desired = (task: Task, desiredState: TaskState): Task => ({ ...task, desiredState });
const published = (publishedPort?: number): Partial<Task> => {
  const port: PortConfig = { protocol: "tcp", targetPort: 80, publishMode: "host" };
  const ports = [publishedPort === undefined ? port : { ...port, publishedPort }];
  return { endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } };
};

const NOTHING_SEEN: TaskSockets = {
  served: new Set(),
  listeners: [],
  served6: new Set(),
  addresses6: new Set(),
  connections: new Map(),
  associations: new Map(),
  unread: new Set(),
};

describe("a task on its node", () => {
  it("is published together with the others of its assignment", async (t) => {
    const node = await makeNode().start();
    const set = t.mock.method(FactTable.prototype, "set");
    const assigning = node.assign(makeTask("t1"), makeTask("t2"), makeTask("t3"));
    const published = set.mock.calls.filter((call) => call.arguments[0] === "tasks");
    assert.deepEqual(
      published.map((call) => [...(call.arguments[1] as Map<string, unknown>).keys()]),
      [["t1", "t2", "t3"]],
    );
    await assigning;
  });

  it("does not start while its host shuts down", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    let hasEnded = false;
    void node.agent.departure.endTasks().then(() => (hasEnded = true));
    for (let step = 0; step < 100 && !hasEnded; step++) {
      node.clock.advance(100);
      await node.settle();
    }
    await node.assign(makeTask("t1"));
    const reports = node.reporter.lines.filter((line) => line.startsWith("t1"));
    assert.deepEqual([hasEnded, reports], [true, []]);
  });

  for (const hasManager of [true, false]) {
    const when = hasManager ? "after it has left the mesh" : "also if no manager answers";
    it(`that is its service's last one ends with its host ${when}`, async () => {
      const node = await makeNode().start();
      node.agent.onMesh(makeMesh(1, [8080], ["t1"]));
      await node.assign(makeTask("t1"));
      const pass = async (ms: number) => {
        for (let passed = 0; passed < ms; passed += 100) {
          await node.settle();
          node.clock.advance(100);
        }
      };
      void node.agent.departure.endTasks();
      await pass(1_000);
      const announced = { state: "running", interrupted: true };
      assert.partialDeepStrictEqual(node.reporter.statuses.at(-1)?.status, announced);
      assert.equal(node.phaseOf("t1"), "running");
      if (hasManager) node.agent.onMesh(makeMesh(2, [8080]));
      await pass(hasManager ? 800 : 2_000);
      assert.equal(node.phaseOf("t1"), "exited");
    });
  }

  it("shows a failed pull while it runs the local image, unless no registry should have it", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.engine.pullFailure = ["no such repository", true];
    await node.assign(makeTask("t1"));
    assert.equal(node.reporter.lines.at(-1), "t1 running");
    node.engine.pullFailure = ["timeout", false];
    await node.assign(makeTask("t1"), makeTask("t2"));
    const shown = "t2 running: the pull failed, so the node's own image is used: timeout";
    assert.equal(node.reporter.lines.at(-1), shown);
    node.engine.exit("t2", 1);
    await node.settle();
    assert.equal(node.reporter.lines.at(-1), "t2 failed: task: non-zero exit (1)");
  });

  it("goes through all states, with Docker's messages", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    const words = node.reporter.statuses.map(({ status }) => `${status.state}: ${status.message}`);
    assert.deepEqual(words, [
      "accepted: accepted",
      "preparing: preparing",
      "ready: prepared",
      "starting: starting",
      "running: started",
    ]);
    const { config, state } = node.engine.containerOf("t1") ?? assert.fail();
    assert.equal(config.name, "web.1.t1");
    assert.deepEqual(config.networks, [{ name: "ingress", addresses: ["10.0.0.1"], isMesh: true }]);
    assert.equal(config.labels["com.docker.swarm.task.id"], "t1");
    assert.deepEqual(node.reporter.statuses.at(-1)?.status.containerStatus, {
      containerID: state.containerID,
      pid: 4_242,
    });
    assert.deepEqual(node.engine.networks.get("ingress"), { subnet: "10.0.0.0/24", ours: true });
  });

  it("runs only when the kernel has the route to it", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    node.datapath.broken = true;
    await node.assign(makeTask("t1"));
    assert.deepEqual(node.reporter.statesOf("t1").at(-1), "starting");
    assert.equal(node.phaseOf("t1"), "running");
    node.datapath.broken = false;
    node.agent.onMesh(makeMesh(2));
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    assert.deepEqual(node.datapath.last?.localLinks, [{ address: "10.0.0.1", link: "wv10.0.0.1" }]);
  });

  it("may start in an overlay network only when the kernel has its rules", async () => {
    const node = await makeNode().start();
    const lan = makeOverlay();
    node.agent.onMesh(withOverlays(makeMesh(1), lan));
    node.keeper.join("10.0.0.1");
    await node.settle();
    node.datapath.broken = true;
    node.keeper.join("10.0.1.5", lan.vni);
    await node.settle();
    assert.deepEqual(node.keeper.confirmed, []);
    node.datapath.broken = false;
    for (const revision of [2, 3]) {
      node.agent.onMesh(withOverlays(makeMesh(revision), lan));
      await node.settle();
    }
    node.keeper.join("10.0.1.6", lan.vni);
    await node.settle();
    assert.deepEqual(node.keeper.confirmed, [["10.0.1.5"], ["10.0.1.5", "10.0.1.6"]]);
  });

  it("asks the Engine nothing when only the mesh has changed", async ({ mock }) => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    node.datapath.broken = true;
    await node.assign(makeTask("t1"));
    const inspect = mock.method(node.engine, "inspect");
    for (const revision of [2, 3, 4]) {
      node.agent.onMesh(makeMesh(revision));
      await node.settle();
    }
    assert.equal(inspect.mock.callCount(), 0);
    assert.equal(node.reporter.statesOf("t1").at(-1), "starting");
    node.datapath.broken = false;
    node.agent.onMesh(makeMesh(5));
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });

  it("waits for its network to be known", async () => {
    const node = await makeNode().start();
    await node.assign(makeTask("t1"));
    assert.equal(node.reporter.statesOf("t1").at(-1), "preparing");
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });

  it("is put into each of its networks, and the overlay ones go when managers take them back", async () => {
    const node = await makeNode().start();
    const lan = makeOverlay({ subnets: ["10.7.0.0/24"] });
    const ingress = makeTask("t1").networksAttachments;
    const network = { id: "lan-id" as NetworkID, name: "lan", overlay: true } as const;
    const attachments = [...ingress, { network, addresses: ["10.7.0.5/24"] }];
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", { networksAttachments: attachments }));
    assert.equal(node.reporter.statesOf("t1").at(-1), "preparing");
    node.agent.onMesh(withOverlays(makeMesh(2), lan));
    await node.settle();
    assert.deepEqual(node.engine.containerOf("t1")?.config.networks, [
      { name: "ingress", addresses: ["10.0.0.1"], isMesh: true, interfacePrefix: "ethmesh" },
      { name: "lan", addresses: ["10.7.0.5"] },
    ]);
    assert.deepEqual([...node.engine.networks.keys()], ["ingress", "lan"]);
    node.agent.onMesh(makeMesh(3));
    await node.settle();
    assert.deepEqual([...node.engine.networks.keys()], ["ingress"]);
  });

  /** A node with the running task `t1`, and the state and the interruption of its last report. */
  async function runningTask() {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    const end = () => {
      const { state, interrupted } = node.reporter.statuses.at(-1)?.status ?? {};
      return interrupted ? `${state}, interrupted` : state;
    };
    return { node, end };
  }

  for (const [signal, code, expected] of [
    ["15", 0, "complete"],
    ["15", 143, "failed"],
    ["9", 137, "failed"],
    ["1", 0, "complete"],
  ] as const) {
    it(`that exits with ${code} after a user's signal ${signal} is ${expected}, as in Docker`, async () => {
      const { node, end } = await runningTask();
      node.engine.signal("t1", signal);
      node.engine.exit("t1", code);
      await node.settle();
      assert.equal(end(), expected);
    });
  }

  it("that exits cleanly while its Engine stops is interrupted, also after a user's signal", async () => {
    const { node, end } = await runningTask();
    node.engine.signal("t1");
    await node.settle();
    node.engine.isStopping = true;
    node.engine.signal("t1");
    node.engine.exit("t1", 0);
    await node.settle();
    assert.equal(end(), "failed, interrupted");
  });

  it("is interrupted if only the next Engine accepts a client after its signal", async (t) => {
    const { node, end } = await runningTask();
    const accepts = Promise.withResolvers<boolean>();
    t.mock.method(node.engine, "acceptsClients", () => accepts.promise);
    node.engine.signal("t1");
    await node.settle();
    node.engine.setAvailable(false);
    node.engine.exit("t1", 0);
    await node.settle();
    node.engine.setAvailable(true);
    accepts.resolve(true);
    await node.wait();
    assert.equal(end(), "failed, interrupted");
  });

  it("is complete after a user's stop, also if its Engine was slow to accept a client", async () => {
    const { node, end } = await runningTask();
    node.engine.isStopping = true;
    node.engine.signal("t1");
    await node.settle();
    node.engine.isStopping = false;
    await node.wait();
    node.engine.exit("t1", 0);
    await node.settle();
    assert.equal(end(), "complete");
  });

  for (const [who, mark, expected] of [
    ["a user", { isCommand: true }, "complete"],
    ["its Engine", {}, "failed, interrupted"],
  ] as const) {
    it(`that ${who} has stopped without a daemon is ${expected}`, async () => {
      const { node, end } = await runningTask();
      await node.agent.stop();
      node.keeper.signals.push({ taskID: "t1", signal: "15", ...mark });
      node.engine.exit("t1", 0);
      await node.restart();
      node.agent.onMesh(makeMesh(2));
      await node.assign(makeTask("t1"));
      assert.equal(end(), expected);
    });
  }

  it("that a user has stopped stays complete when its Engine restarts, and is replaced after `docker start`", async () => {
    const { node, end } = await runningTask();
    node.engine.signal("t1");
    node.engine.exit("t1", 0);
    await node.settle();
    await node.assign(desired(makeTask("t1"), "shutdown"));
    node.keeper.signals.push({ taskID: "t1", signal: "15" });
    await node.restart();
    node.agent.onMesh(makeMesh(2));
    await node.assign(desired(makeTask("t1"), "shutdown"));
    assert.equal(end(), "complete");
    await node.engine.start(node.engine.containerOf("t1")?.state.containerID ?? "");
    await node.settle();
    assert.deepEqual([end(), node.phaseOf("t1")], ["failed, interrupted", "exited"]);
  });

  it("that a user has stopped is replaced after a `docker start` that has failed", async () => {
    const { node, end } = await runningTask();
    node.engine.signal("t1");
    node.engine.exit("t1", 0);
    await node.settle();
    node.programs.set("t1", { startError: "network not found" });
    await assert.rejects(node.engine.start(node.engine.containerOf("t1")?.state.containerID ?? ""));
    node.clock.advance(30_000);
    await node.settle();
    assert.equal(end(), "failed, interrupted");
  });

  it("whose restarted container misses its stop signal gets another one", async (t) => {
    const { node, end } = await runningTask();
    const [asked, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    t.mock.method(node.engine, "stop").mock.mockImplementationOnce(() => {
      asked.resolve();
      return answered.promise;
    });
    node.engine.restart("t1");
    await asked.promise;
    node.clock.advance(1_000);
    await new Promise((done) => setImmediate(done));
    answered.resolve();
    await node.settle();
    assert.equal(end(), "failed, interrupted");
  });

  it("whose container was restarted before its end was seen is stopped, and has failed", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"), makeTask("t2"));
    await node.agent.stop();
    node.engine.restart("t1");
    await node.restart();
    node.agent.onMesh(makeMesh(2));
    await node.assign(makeTask("t1"), makeTask("t2"));
    node.engine.restart("t2");
    await node.settle();
    for (const taskID of ["t1", "t2"]) {
      const last = node.reporter.statuses.findLast((one) => one.taskID === taskID)?.status;
      const seen = [last?.state, last?.interrupted, node.phaseOf(taskID)];
      assert.deepEqual(seen, ["failed", true, "exited"], taskID);
    }
  });

  it("whose container was restarted while it started is stopped, and never counts as running", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.programs.set("t1", { health: "starting" });
    await node.assign(makeTask("t1"));
    node.engine.restart("t1");
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.deepEqual(node.reporter.statesOf("t1").slice(-2), ["starting", "failed"]);
    assert.equal(node.reporter.statuses.at(-1)?.status.interrupted, true);
    assert.equal(node.phaseOf("t1"), "exited");
  });

  it("that its Engine stopped while the Engine did not answer has failed", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"), makeTask("t2"));
    node.engine.setAvailable(false);
    await node.settle();
    node.engine.signal("t1", "15");
    node.engine.exit("t1", 0);
    node.engine.exit("t2", 0);
    node.engine.setAvailable(true);
    await node.wait();
    assert.ok(node.reporter.lines.includes(`t1 failed: ${STOPPED}`));
    assert.equal(node.reporter.statesOf("t2").at(-1), "complete");
  });

  it("that exits has failed, with its code, and its container stays until it is unassigned", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"), makeTask("t2"));
    node.engine.exit("t1", 3);
    node.engine.exit("t2", 0);
    await node.settle();
    assert.ok(node.reporter.lines.includes("t1 failed: task: non-zero exit (3)"));
    assert.equal(node.reporter.statesOf("t2").at(-1), "complete");
    const ended = node.reporter.statuses.find(({ status }) => status.state === "failed");
    assert.equal(ended?.status.containerStatus?.exitCode, 3);
    assert.equal(node.phaseOf("t1"), "exited");
    await node.assign(makeTask("t2"));
    assert.equal(node.phaseOf("t1"), undefined);
    assert.equal(node.phaseOf("t2"), "exited");
  });

  it("whose image does not exist is rejected", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const spec = { containerSpec: { image: "nowhere" }, forceUpdate: 0 };
    await node.assign(makeTask("t1", { spec }));
    assert.match(node.reporter.lines.at(-1) ?? "", /^t1 rejected: No such image: nowhere:latest/);
  });

  it("whose start fails has failed with the Engine's message", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.programs.set("t1", { startError: "exec: not found" });
    await node.assign(makeTask("t1"));
    assert.equal(
      node.reporter.lines.at(-1),
      "t1 failed: starting container failed: exec: not found",
    );
    assert.equal(node.reporter.statuses.at(-1)?.status.containerStatus?.exitCode, 127);
  });

  it("runs when it is healthy, and fails when it is not", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.programs.set("t1", { health: "starting" });
    await node.assign(makeTask("t1"));
    assert.equal(node.reporter.statesOf("t1").at(-1), "starting");
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    node.engine.setHealth("t1", "unhealthy");
    await node.settle();
    assert.equal(
      node.reporter.lines.at(-1),
      "t1 failed: task: non-zero exit (143): dockerexec: unhealthy container",
    );
  });

  it("stops when that is desired", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    await node.assign(desired(makeTask("t1"), "shutdown"));
    assert.equal(node.reporter.lines.at(-1), "t1 shutdown");
    assert.equal(node.phaseOf("t1"), "exited");
  });

  it("stops while its image is still pulled", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const pull = Promise.withResolvers<void>();
    node.held = pull.promise;
    await node.assign(makeTask("t1"));
    assert.equal(node.reporter.statesOf("t1").at(-1), "preparing");
    await node.assign(desired(makeTask("t1"), "shutdown"));
    pull.resolve();
    node.held = undefined;
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "shutdown");
    assert.equal(node.phaseOf("t1"), undefined);
  });

  it("stops though its network was pruned before it started, and its image is not looked for again", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(desired(makeTask("t1"), "ready"));
    node.engine.networks.clear();
    const start = node.engine.start.bind(node.engine);
    node.engine.start = async (containerID) => {
      // The order comes while the Engine is at it.
      void node.assign(desired(makeTask("t1"), "shutdown"));
      node.operations.length = 0;
      await start(containerID);
    };
    await node.assign(makeTask("t1"));
    await node.wait();
    assert.deepEqual(node.operations, ["start t1"]);
    assert.equal(node.reporter.statesOf("t1").at(-1), "shutdown");
  });

  it("waits at ready until more is desired, as in an update that stops first", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(desired(makeTask("t1"), "ready"));
    assert.equal(node.reporter.statesOf("t1").at(-1), "ready");
    assert.equal(node.phaseOf("t1"), "created");
    await node.assign(makeTask("t1"));
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });

  it("runs although idle objects were pruned on its host before the start", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const waiting = ["t1", "t2"].map((id) => desired(makeTask(id), "ready"));
    await node.assign(...waiting);
    await node.engine.remove(node.engine.containerOf("t1")?.state.containerID ?? "");
    await node.assign(makeTask("t1"), ...waiting.slice(1));
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    node.engine.networks.clear();
    const held = Promise.withResolvers<void>();
    node.held = held.promise;
    await node.assign(makeTask("t1"), makeTask("t2"));
    // The Engine is started again while the container is to be made anew.
    node.engine.setAvailable(false);
    node.held = undefined;
    held.resolve();
    await node.wait();
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(node.reporter.statesOf("t2").at(-1), "running");
  });

  it("runs though its Engine ended while it made its container, and has forgotten the address", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(desired(makeTask("t1"), "ready"));
    const { engine } = node;
    const half = engine.containerOf("t1")?.state.containerID;
    const start = engine.start.bind(engine);
    engine.start = async (containerID) => {
      if (containerID === half) throw new IncompleteContainerError("it has no address");
      await start(containerID);
    };
    await node.assign(makeTask("t1"));
    await node.wait();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });
});

describe("a daemon that is started again", () => {
  it("adopts running containers unchanged, and reports their states again", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(7, [8080], ["t1"]));
    await node.assign(makeTask("t1"));
    await node.restart();
    assert.deepEqual(node.operations, []);
    assert.equal(node.phaseOf("t1"), "running");
    assert.deepEqual(node.reporter.statesOf("t1"), ["running"]);
    assert.equal(node.agent.facts.now.applied?.revision, 7);
    assert.equal(node.agent.address, "192.168.99.101");
    assert.equal(node.datapath.last?.services[0]?.endpoints.length, 1);
  });

  it("is reported by no agent that has stopped, even if a part of that agent failed to stop", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    const { attachments } = node.agent;
    const stop = attachments.stop.bind(attachments);
    attachments.stop = async () => {
      await stop();
      throw new Error("cannot stop");
    };
    await assert.rejects(node.agent.stop(), { message: "cannot stop" });
    attachments.stop = stop;
    node.engine.exit("t1", 9);
    await node.settle();
    assert.equal(node.reporter.lines.at(-1), "t1 running");
  });

  it("finds out what ended meanwhile", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    await node.agent.stop();
    node.engine.exit("t1", 9);
    await node.restart();
    const last = node.reporter.lines.findLast((line) => line.startsWith("t1 "));
    assert.equal(last, "t1 failed: task: non-zero exit (9)");
  });

  it("ends tasks that were removed meanwhile with their own grace period, but only after a manager's order", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const { spec } = makeTask("t1");
    const containerSpec = { ...spec.containerSpec, stopGracePeriod: 90e9 };
    await node.assign(makeTask("t1", { spec: { ...spec, containerSpec } }));
    await node.agent.stop();
    rmSync(join(directory, "agent"), { recursive: true });
    await node.restart();
    assert.equal(node.phaseOf("t1"), "running");
    await node.assign();
    assert.equal(node.phaseOf("t1"), undefined);
    assert.deepEqual(node.engine.graces, [90_000]);
  });

  it("remembers tasks and mesh in files of root's, without credentials", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    const texts = readdirSync(join(directory, "agent")).map((name) => {
      const path = join(directory, "agent", name);
      assert.equal(statSync(path).mode & 0o777, 0o600);
      return readFileSync(path, "utf8");
    });
    // The journal escapes the quotes.
    assert.match(texts.join(), /"t1\\?"/);
    assert.ok(!texts.join().includes("c2VjcmV0"));
  });

  it("reports to a manager with restored data which tasks have ended since the backup", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const status = { ...makeTask("t1").status, state: "running" } as const;
    await node.assign(makeTask("t1"));
    await node.assign(makeTask("t1", { desiredState: "shutdown" }));
    await node.wait();
    const before = node.reporter.statesOf("t1");
    assert.equal(before.at(-1), "shutdown");
    await node.assign(makeTask("t1", { status }));
    assert.deepEqual(node.reporter.statesOf("t1"), [...before, "shutdown"]);
    await node.assign(makeTask("t1", { status: { ...status, state: "shutdown" } }));
    assert.equal(node.reporter.statesOf("t1").length, before.length + 1);
  });

  it("does not forget its tasks while the Engine is away", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    await node.agent.stop();
    node.engine.setAvailable(false);
    await node.restart();
    node.agent.onMesh(makeMesh(2));
    await node.settle();
    await node.restart();
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });
});

describe("an Engine that is started again", () => {
  it("has ended its containers: they have failed", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"));
    node.engine.setAvailable(false);
    await node.settle();
    node.engine.exit("t1", 137);
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(node.reporter.lines.at(-1), "t1 failed: task: non-zero exit (137)");
  });

  it("may have rebuilt its firewall, so the kernel is audited", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    const before = node.datapath.audits;
    node.engine.setAvailable(false);
    await node.settle();
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(node.datapath.audits, before + 1);
  });

  it("goes on with what it was asked when it went away", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.engine.setAvailable(false);
    await node.assign(makeTask("t1"));
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });
});

describe("published ports of the mesh", () => {
  it("are reserved before the kernel has them, and released after", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1, [8080]));
    await node.settle();
    assert.deepEqual(node.keeper.asked, [["tcp/8080"]]);
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])], ["tcp/8080"]);
    const { promise, resolve } = Promise.withResolvers<void>();
    node.datapath.gate = promise;
    node.agent.onMesh(makeMesh(2, [9090]));
    for (let turn = 0; turn < 20; turn += 1) await new Promise((done) => setImmediate(done));
    assert.deepEqual(node.keeper.asked.at(-1), ["tcp/9090", "tcp/8080"]);
    resolve();
    await node.settle();
    assert.deepEqual(node.keeper.asked.at(-1), ["tcp/9090"]);
    assert.deepEqual(
      node.reporter.lines.filter((text) => text.startsWith("applied")),
      ["applied 1", "applied 2"],
    );
  });

  it("that are unused are forwarded before their sockets are bound, because a bound socket would accept clients", async () => {
    const node = await makeNode().start();
    node.listening = new Set([8080]);
    const early: string[] = [];
    const hold = node.keeper.reservePorts.bind(node.keeper);
    node.keeper.reservePorts = async (ports) => {
      const forwarded = node.datapath.last?.reservedPorts;
      const keys = ports.map(({ protocol, port }) => `${protocol}/${port}`);
      early.push(...keys.filter((key) => forwarded?.has(key) !== true));
      return await hold(ports);
    };
    for (const [revision, ports] of [[7070], [7070, 8080], [9090, 8080], [9090, 9091]].entries()) {
      node.agent.onMesh(makeMesh(revision + 1, ports));
      // The next one comes while the kernel is busy with this one.
      await new Promise((done) => setImmediate(done));
    }
    await node.settle();
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])].sort(), [
      "tcp/9090",
      "tcp/9091",
    ]);
    assert.deepEqual(new Set(early), new Set(["tcp/8080"]), "somebody else has that");
  });

  it("keep their rules when the last service of a shared port gives up its number", async () => {
    const node = await makeNode().start();
    node.listening = new Set();
    const meshWith = (revision: number, number: { sharer?: number }) =>
      mapServices(makeMesh(revision), (service) => ({
        ...service,
        ports: (["tcp", "udp"] as const).map((protocol) => ({
          protocol,
          publishedPort: 53,
          targetPort: 53,
          boundTo: ["192.168.99.51"],
          ...number,
        })),
      }));
    node.agent.onMesh(meshWith(1, { sharer: 1 }));
    await node.settle();
    node.datapath.views.length = 0;
    node.agent.onMesh(meshWith(2, {}));
    await node.settle();
    const forwarded = node.datapath.views.map(({ reservedPorts }) =>
      ["tcp/53", "udp/53"].every((key) => reservedPorts.has(key)),
    );
    assert.deepEqual(new Set(forwarded), new Set([true]));
  });

  it("that are new take two applies, and a task's link takes one", async () => {
    const node = await makeNode().start();
    node.listening = new Set();
    const appliesOf = async (change: () => void) => {
      const before = node.datapath.views.length;
      change();
      await node.settle();
      return node.datapath.views.length - before;
    };
    assert.equal(await appliesOf(() => node.agent.onMesh(makeMesh(1, [8080]))), 2);
    assert.equal(await appliesOf(() => node.keeper.create("10.0.0.1")), 0);
    assert.equal(await appliesOf(() => node.keeper.join("10.0.0.1")), 1);
  });

  it("that a process has are a problem and not answered, until they are free", async () => {
    const node = await makeNode().start();
    node.keeper.setBusy("tcp/8080", true);
    node.agent.onMesh(makeMesh(1, [8080, 9090]));
    await node.settle();
    assert.ok(node.reporter.lines.includes("problems [8080/tcp address already in use]"));
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])], ["tcp/9090"]);
    node.keeper.setBusy("tcp/8080", false);
    await node.settle();
    assert.equal(node.reporter.lines.at(-1), "problems []");
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])].sort(), [
      "tcp/8080",
      "tcp/9090",
    ]);
  });

  it("go on as they were while the keeper is away, and so do endpoints", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1, [8080]));
    await node.assign(makeTask("t1"));
    node.keeper.setAvailable(false);
    await node.settle();
    node.agent.onMesh(makeMesh(2, [8080, 9090], ["t1"]));
    await node.settle();
    assert.equal(node.agent.facts.now.applied?.revision, 2);
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])], ["tcp/8080"]);
    assert.equal(node.datapath.last?.services[0]?.endpoints.length, 1);
    node.keeper.setAvailable(true);
    await node.wait();
    assert.deepEqual([...(node.datapath.last?.reservedPorts ?? [])].sort(), [
      "tcp/8080",
      "tcp/9090",
    ]);
  });

  it("may have no network, and users' networks go on", async () => {
    const lan = makeOverlay();
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    node.agent.onMesh(withOverlays({ ...makeMesh(2), networks: [] }, lan));
    await node.settle();
    assert.equal(node.agent.facts.now.applied?.revision, 2);
    assert.deepEqual(node.datapath.last?.networks, [lan]);
    await node.agent.stop();
    const again = await makeNode().start();
    await again.settle();
    assert.deepEqual(again.datapath.last?.networks, [lan]);
  });

  it("nothing is applied before the keeper has reported its state", async () => {
    const node = makeNode();
    node.keeper.setAvailable(false);
    await node.start();
    node.agent.onMesh(makeMesh(1, [8080], ["t1"]));
    await node.settle();
    assert.equal(node.datapath.views.length, 0);
  });

  it("a local task that lost its link gets no traffic, whatever managers report", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1, [8080], ["t1"]));
    await node.assign(makeTask("t1"));
    assert.equal(node.datapath.last?.services[0]?.endpoints.length, 1);
    node.keeper.leave(addressOf("t1"));
    await node.settle();
    assert.equal(node.datapath.last?.services[0]?.endpoints.length, 0);
  });
});

describe("host-mode ports", () => {
  it("forward to the task until it has ended", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", published(8080)));
    assert.deepEqual(node.datapath.last?.hostPorts, [
      { taskID: "t1", address: "10.0.0.1", protocol: "tcp", publishedPort: 8080, targetPort: 80 },
    ]);
    const [port] = node.reporter.statuses.at(-1)?.status.portStatus?.ports ?? [];
    assert.equal(port?.publishedPort, 8080);
    node.engine.exit("t1", 0);
    await node.settle();
    assert.deepEqual(node.datapath.last?.hostPorts, []);
    assert.deepEqual(node.keeper.asked.at(-1), []);
  });

  it("of SCTP are answered as well, once the task listens", async () => {
    const node = await makeNode().start();
    node.sockets = NOTHING_SEEN;
    node.agent.onMesh(makeMesh(1));
    const { endpoint } = published(8080);
    assert.ok(endpoint);
    const ports = endpoint.ports.map((port) => ({ ...port, protocol: "sctp" as const }));
    await node.assign(makeTask("t1", { endpoint: { ...endpoint, ports } }));
    assert.deepEqual(hostPortsNow(node), []);
    node.sockets = { ...NOTHING_SEEN, served: new Set(["sctp/80"]) };
    node.clock.advance(100);
    await node.settle();
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
    assert.equal(node.datapath.last?.hostPorts[0]?.protocol, "sctp");
    assert.deepEqual(hostPortsNow(node), [8080]);
  });

  it("forward to the task as soon as it listens, healthy or not", async () => {
    for (const health of ["none", "starting"] as const) {
      const node = await makeNode().start();
      node.programs.set("t1", { health });
      node.sockets = NOTHING_SEEN;
      node.agent.onMesh(makeMesh(1));
      await node.assign(makeTask("t1", published(8080)));
      assert.equal(node.phaseOf("t1"), "running");
      assert.deepEqual(hostPortsNow(node), [], "it only begins");
      assert.equal(node.datapath.last?.hostPorts[0]?.awaited, true);
      node.sockets = { ...NOTHING_SEEN, served: new Set(["tcp/80"]) };
      node.clock.advance(100);
      await node.settle();
      assert.deepEqual(hostPortsNow(node), [8080]);
      assert.equal(node.reporter.statesOf("t1").at(-1), health === "none" ? "running" : "starting");
      await node.assign();
    }
  });

  it("that change from ingress to host mode belong to the task, and forward to it once it is healthy", async () => {
    const node = await makeNode().start();
    node.programs.set("t1", { health: "starting" });
    const mesh = makeMesh(1, [8080]);
    const leaving = mapServices(mesh, (service) => ({
      ...service,
      ports: service.ports.map((port) => ({ ...port, leaving: true as const })),
    }));
    node.agent.onMesh(leaving);
    await node.assign(makeTask("t1", published(8080)));
    const forwarded = () => [node.datapath.last?.services[0]?.ports.length, hostPortsNow(node)];
    assert.deepEqual(forwarded(), [1, []]);
    node.engine.setHealth("t1", "healthy");
    await node.settle();
    assert.deepEqual(forwarded(), [0, [8080]]);
  });

  const hostPortsNow = (node: FakeNode) =>
    node.datapath.last?.hostPorts.flatMap(({ publishedPort, awaited }) =>
      awaited === true ? [] : [publishedPort],
    );

  it("follow the service's current labels without a new task", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const task = makeTask("t1", published(8080));
    await node.assign(task);
    const labels = { "weft.publish.allow": "10.0.0.0/8" };
    await node.assign({ ...task, serviceAnnotations: { ...task.serviceAnnotations, labels } });
    assert.deepEqual(node.datapath.last?.hostPorts[0]?.allowedSources, ["10.0.0.0/8"]);
    assert.equal(node.phaseOf("t1"), "running");
  });

  it("that a process has fail the task instead of starting it", async () => {
    const node = await makeNode().start();
    node.keeper.setBusy("tcp/8080", true);
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", published(8080)));
    assert.equal(node.reporter.lines.at(-1), "t1 failed: port 8080/tcp: address already in use");
    assert.equal(node.phaseOf("t1"), "created");
  });

  it("that another task here has, too", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", published(8080)), makeTask("t2", published(8080)));
    const failed = node.reporter.lines.filter((text) => text.includes("failed"));
    assert.equal(failed.length, 1);
    assert.match(failed[0] ?? "", /^t[12] failed: port 8080\/tcp: address already in use$/);
  });

  it("that the mesh had until now are the task's, though the kernel is still busy with the mesh before", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1, [8080]));
    await node.settle();
    const kernel = Promise.withResolvers<void>();
    node.datapath.gate = kernel.promise;
    node.agent.onMesh(makeMesh(2, [8080]));
    await new Promise((done) => setImmediate(done));
    node.agent.onMesh(makeMesh(3));
    const assigned = node.assign(makeTask("t1", published(8080)));
    for (let turn = 0; turn < 20; turn += 1) await new Promise((done) => setImmediate(done));
    kernel.resolve();
    await assigned;
    assert.equal(node.reporter.statuses.at(-1)?.status.state, "running");
    assert.equal(node.datapath.last?.hostPorts[0]?.publishedPort, 8080);
  });

  it("without a published number are chosen from the high range, different for each task, and skip busy ones", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const first = await portOf(node, "t1");
    await node.assign();
    node.keeper.setBusy(`tcp/${first}`, true);
    const again = await makeNode().start();
    again.keeper.setBusy(`tcp/${first}`, true);
    again.agent.onMesh(makeMesh(1));
    const second = await portOf(again, "t2");
    assert.ok(first >= 30_000 && first <= 32_767);
    assert.notEqual(first, second);
  });

  it("without a published number are as many as the task has", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const ports = Array.from({ length: 200 }, (_, index): PortConfig => {
      return { protocol: "tcp", targetPort: 8_000 + index, publishMode: "host" };
    });
    const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
    await node.assign(makeTask("t1", { endpoint }));
    assert.equal(new Set(hostPortsNow(node)).size, 200);
  });

  it("stay the same over a restart of the daemon", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const before = await portOf(node, "t1");
    await node.restart();
    assert.equal(node.datapath.last?.hostPorts[0]?.publishedPort, before);
    assert.deepEqual(node.keeper.asked.at(-1), [`tcp/${before}`]);
  });

  it("keep forwarding while a restarted daemon inspects its tasks", async () => {
    const node = await makeNode().start();
    node.programs.set("t1", { health: "starting" });
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", published(8080)));
    node.datapath.views.length = 0;
    node.sockets = NOTHING_SEEN;
    await node.restart();
    node.agent.onMesh(makeMesh(2));
    await node.settle();
    assert.deepEqual(hostPortsNow(node), [8080]);
  });

  it("keep forwarding while a restarted daemon waits for the Engine", async () => {
    const node = await makeNode().start();
    node.programs.set("t2", { health: "starting" });
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1", published(8080)), makeTask("t2", published(8081)));
    assert.deepEqual(hostPortsNow(node), [8080, 8081]);
    await node.agent.stop();
    node.engine.setAvailable(false);
    node.datapath.views.length = 0;
    node.keeper.asked.length = 0;
    await node.restart();
    const both = ["tcp/8080", "tcp/8081"];
    assert.deepEqual(node.keeper.asked, [both], "no port is let go in between");
    for (const { hostPorts } of node.datapath.views) {
      assert.equal(hostPorts.filter(({ awaited }) => awaited !== true).length, 2);
    }
    await node.assign(makeTask("t1", published(8080)));
    assert.deepEqual(hostPortsNow(node), [8080], "a task that managers took back meanwhile");
  });

  async function portOf(node: FakeNode, taskID: string): Promise<number> {
    await node.assign(makeTask(taskID, published()));
    return node.datapath.last?.hostPorts[0]?.publishedPort ?? 0;
  }
});

describe("the node", () => {
  it("describes itself, with its own host name", async () => {
    const node = await makeNode().start();
    assert.equal((await node.agent.description()).hostname, "n1");
    assert.equal(node.reporter.description?.engine.engineVersion, "fake");
  });

  it("reports an Engine that stays away, and its return", async () => {
    const node = await makeNode().start();
    const problem = () => node.reporter.description?.runtimeProblem;
    node.engine.setAvailable(false);
    await node.wait();
    assert.equal(problem(), undefined, "it may restart");
    await node.wait();
    assert.match(problem() ?? "", /^its container runtime is away: /);
    const sent = node.logged.filter((line) => /"?warn.*runtime does not answer/.test(line));
    assert.equal(sent.length, 1, sent.join("\n"));
    node.engine.setAvailable(true);
    await node.wait();
    assert.equal(problem(), undefined);
  });

  it("names the tasks that survive an Engine with live-restore, also after the daemon's restart", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    const job = makeTask("t3", { jobIteration: 0 });
    await node.assign(makeTask("t1"), makeTask("t2"), job);
    const survivorsAfter = async (event: () => Promise<void> | void) => {
      await event();
      await node.wait();
      await node.wait();
      return node.reporter.description?.survivingTasks;
    };
    const setAvailable = (isAvailable: boolean) => () => node.engine.setAvailable(isAvailable);
    assert.equal(await survivorsAfter(setAvailable(false)), undefined, "without live-restore");
    await survivorsAfter(setAvailable(true));
    await survivorsAfter(() => node.engine.keepContainers());
    assert.deepEqual(await survivorsAfter(setAvailable(false)), ["t1", "t2", "t3"]);
    node.engine.exit("t3", 0);
    assert.deepEqual(await survivorsAfter(() => node.engine.exit("t2", 1)), ["t1", "t3"]);
    await node.restart();
    assert.deepEqual(node.reporter.description?.survivingTasks, ["t1"], "without a delay");
    assert.equal(await survivorsAfter(setAvailable(true)), undefined);
    assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  });

  it("lets the hosts' firewalls see all tunnel packets while a peer gets none", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.agent.idle();
    assert.equal(node.datapath.last?.tunnelBroken, undefined);
    for (const isFaulty of [true, false]) {
      node.agent.setTunnelBroken(isFaulty);
      await node.agent.idle();
      assert.equal(node.datapath.last?.tunnelBroken === true, isFaulty);
    }
  });

  it("reports what its kernel refuses of the mesh, and a mesh that is not applied", async () => {
    const node = await makeNode().start();
    const problems = () => node.reporter.description?.kernelProblems;
    const apply = async (revision: number) => {
      node.agent.onMesh(makeMesh(revision));
      await node.wait();
    };
    node.datapath.refused = ["a rule is refused"];
    await apply(1);
    assert.deepEqual(problems(), ["a rule is refused"]);
    node.datapath.broken = true;
    for (let revision = 2; revision < 12; revision += 1) await apply(revision);
    assert.deepEqual(problems(), ["the mesh is not applied: nft is busy"]);
    node.datapath.broken = false;
    node.datapath.refused = [];
    await apply(12);
    assert.equal(problems(), undefined);
  });

  it("also reports an Engine that is away since the host's boot", async () => {
    const node = await makeNode().start();
    node.engine.setAvailable(false);
    await node.restart();
    const described = () => node.reporter.description;
    assert.equal(described(), undefined, "it may come up with its host");
    await node.wait();
    await node.wait();
    assert.match(described()?.runtimeProblem ?? "", /^its container runtime is away: /);
    assert.equal(described()?.engine.engineVersion, "fake", "as it was");
  });

  it("does not wait for a hanging Engine, and reports it as unavailable", async () => {
    const node = await makeNode().start();
    const problem = () => node.reporter.description?.runtimeProblem;
    const hanging = Promise.withResolvers<void>();
    node.engine.setHanging(hanging.promise);
    for (let seconds = 0; seconds < 90; seconds += 5) {
      node.clock.advance(5_000);
      await node.settle();
    }
    assert.match(problem() ?? "", /^its container runtime is away: .*does not answer/);
    hanging.resolve();
    await node.wait();
    assert.equal(problem(), undefined);
  });

  it("logs a task's error once, however often the step is repeated", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    node.engine.setAvailable(false);
    await node.assign(makeTask("t1"));
    await node.wait();
    const tries = node.logged.filter((line) =>
      line.includes("a step of a task failed and is repeated"),
    );
    assert.ok(tries.length > 2, tries.join("\n"));
    assert.equal(tries.filter((line) => /level=warn/.test(line)).length, 1, tries.join("\n"));
  });

  it("leaves nothing behind when it leaves the cluster", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    await node.assign(makeTask("t1"), makeTask("t2"));
    assert.deepEqual(node.keeper.nameSets, ["outside"]);
    assert.equal(node.datapath.last?.peers.length, 1);
    const { length } = node.datapath.views;
    await node.agent.clear();
    // From the start, no connection is forwarded to nodes that this one cannot reach.
    assert.deepEqual(node.datapath.views[length]?.peers, []);
    await node.settle();
    assert.equal(node.engine.containers.size, 0);
    assert.equal(node.engine.networks.size, 0);
    assert.deepEqual(node.keeper.nameSets, []);
    assert.deepEqual(readdirSync(join(directory, "agent")), []);
  });
});

it("an Engine that does not answer cannot keep a node in its cluster", async () => {
  const node = await makeNode().start();
  node.agent.onMesh(makeMesh(1));
  await node.assign(makeTask("t1"));
  node.engine.setAvailable(false);
  const cleared = node.agent.clear();
  node.clock.advance(70_000);
  await cleared;
  assert.ok(node.logged.some((line) => line.includes("some containers are not removed")));
});

describe("logs of tasks", () => {
  const subscription = { id: "s", stdout: true, stderr: true };

  it("come with task, stream and time", async () => {
    const node = await makeNode().start();
    node.agent.onMesh(makeMesh(1));
    for (const id of ["t1", "t2"]) {
      node.programs.set(id, { output: [{ stream: "stdout", text: `I am ${id}\n` }] });
    }
    await node.assign(makeTask("t1"), makeTask("t2"), makeTask("t3"));
    const lines: TaskLogMessage[] = [];
    const taskIDs = ["t1", "t2", "unknown"];
    const { signal } = new AbortController();
    for await (const batch of node.agent.onLogs(
      { ...subscription, taskIDs, follow: false },
      signal,
    )) {
      lines.push(...batch);
    }
    const texts = lines.map(({ taskID, data }) => `${taskID} ${Buffer.from(data).toString()}`);
    assert.deepEqual(texts.sort(), ["t1 I am t1\n", "t2 I am t2\n"]);
    assert.match(lines[0]?.timestamp ?? "", /^\d{4}-.*Z$/);
    assert.equal(lines[0]?.details, "a=1");
    assert.equal(lines[0]?.nodeID, "node-1");
  });

  it("of a task that has no container yet are followed once it has", async () => {
    const node = await makeNode().start();
    node.programs.set("t1", { output: [{ stream: "stderr", text: "late\n" }] });
    await node.assign(makeTask("t1"));
    const reading = new AbortController();
    const lines = node.agent
      .onLogs({ ...subscription, taskIDs: ["t1"], follow: true }, reading.signal)
      [Symbol.asyncIterator]();
    const first = lines.next();
    node.agent.onMesh(makeMesh(1));
    await node.settle();
    const { value } = (await first) as IteratorYieldResult<readonly TaskLogMessage[]>;
    assert.deepEqual(
      value.map(({ data }) => Buffer.from(data).toString()),
      ["late\n"],
    );
    const second = lines.next();
    reading.abort();
    assert.equal((await second).done, true);
  });
});

it("a restarted daemon keeps forwarding to a task that only the gossip has shown as ready", async () => {
  const node = await makeNode().start();
  const mesh = mapServices(makeMesh(1, [8080], ["t1"]), (service) => ({
    ...service,
    endpoints: service.endpoints.map((one) => ({ ...one, nodeIndex: 2, state: "starting" })),
  }));
  node.agent.onMesh(mesh);
  node.announce(new Map([["t1", { state: "ready" }]]));
  await node.assign();
  const viewCount = node.datapath.views.length;
  await node.restart();
  const views = node.datapath.views.slice(viewCount);
  const states = views.map(({ services }) => services[0]?.endpoints[0]?.state);
  assert.deepEqual(new Set(states), new Set(["live"]));
});
