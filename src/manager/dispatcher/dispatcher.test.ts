import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { delay } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import type { NodeID, ServiceID, TaskID } from "../../base/ids.ts";
import { createLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { VERSION } from "../../base/version.ts";
import { CuttableProxy } from "../../daemon/testing/cuttable-proxy.ts";
import { fakeHostParts } from "../../daemon/testing/fake-host.ts";
import {
  describeHost,
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
  publish,
} from "../../daemon/testing/loopback-cluster.ts";
import type { AgentSessionInit } from "../../node/agent/session/agent-session.ts";
import type { NodeTrust } from "../../shared/certificates/certificate-renewer.ts";
import type { Node, Service, Task, TaskState, TaskStatus } from "../../shared/cluster/objects.ts";
import {
  makeAttachment,
  makeNode,
  makeOverlay,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import type { HostTrace, TraceQuestion } from "../../shared/mesh/trace-result.ts";
import { AgentFrameSchema } from "../../shared/protocol/gen/weft_pb.ts";
import { encodeDescription } from "../../shared/protocol/wire/objects.ts";
import { createRootCA } from "../ca/root-ca.ts";
import type { Store, Transaction } from "../store/store.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { Dispatcher } from "./dispatcher.ts";
import type { AcceptedStream } from "./node-frames.ts";

const status = (state: TaskStatus["state"], message: string = state): TaskStatus => ({
  timestamp: new Date().toISOString(),
  state,
  message,
});

test("a node joins, is described and ready", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const node = await eventually("ready", () => {
    const found = cluster.store.view().get("node", agent.nodeID);
    return found?.status.state === "ready" && found;
  });
  assert.equal(node.spec.role, "worker");
  assert.equal(node.status.addr, "127.0.0.1");
  assert.equal(node.description?.hostname, agent.nodeID.slice(0, 6));
  await eventually("welcome", () => agent.roles.length > 0);
  assert.deepEqual(agent.roles, ["worker"]);
});

/** Starts a new node's first session, and commits `change` while the manager stores the node's description. */
async function firstSessionBeside(
  cluster: LoopbackCluster,
  change: (tx: Transaction, node: Node) => void,
  init: Partial<AgentSessionInit> = {},
): Promise<LoopbackAgent> {
  const { store } = cluster;
  const certificates = await cluster.join("n1");
  const node = store.view().get("node", certificates.identity.nodeID) ?? assert.fail();
  const update = store.update.bind(store);
  store.update = async (described) => {
    store.update = update;
    await update((tx) => change(tx, node));
    return await update(described);
  };
  return cluster.startAgentWith(certificates, init);
}

test("a new node gets the roots and the role that changed while its first session opened", async () => {
  await using cluster = await LoopbackCluster.start();
  const { certificate } = await createRootCA(Date.now());
  const change = (tx: Transaction, node: Node) => {
    tx.put("cluster", { ...cluster.cluster, rootRotation: { certificate, crossSigned: "" } });
    tx.put("node", { ...node, spec: { ...node.spec, role: "manager" } });
  };
  const trust = Promise.withResolvers<NodeTrust>();
  const agent = await firstSessionBeside(cluster, change, { onTrust: trust.resolve });
  assert.equal((await trust.promise).issuer, certificate);
  assert.deepEqual(agent.roles, ["manager"]);
});

test("a new node that is removed while its first session opens is refused", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await firstSessionBeside(cluster, (tx, { id }) => tx.delete("node", id));
  await eventually("an answer", () => agent.removed !== undefined || agent.session.isOpen);
  assert.equal(agent.session.isOpen, false);
});

test("a session opens only after the store has the states of the other nodes", async () => {
  await using cluster = await LoopbackCluster.start();
  const { store, dispatcher } = cluster;
  const other = await speaker(cluster);
  const stateOfOther = () => store.view().get("node", other.identity.nodeID)?.status.state;
  const description = encodeDescription(describeHost("n1"));
  other.say({ case: "hello", value: { description, version: VERSION } });
  const { session } = await cluster.startAgent("n2");
  await eventually("both", () => session.isOpen && stateOfOther() === "ready");
  await session.stop();
  const update = store.update.bind(store);
  const unlessDown =
    <T>(change: (tx: Transaction) => T) =>
    (tx: Transaction) => {
      const result = change(tx);
      assert.notEqual(tx.get("node", other.identity.nodeID)?.status.state, "down");
      return result;
    };
  store.update = (change) =>
    update(unlessDown(change)).catch(async () => {
      store.update = update;
      session.start();
      // The write of "down" takes until the session opens, if the session does not wait for it.
      for (let turn = 0; turn < 50 && !session.isOpen; turn++) await setTimeout(10);
      await setTimeout(20);
      return await update(change);
    });
  dispatcher.onMembership(other.identity.nodeID, "dead");
  const seen = await eventually("the session", () => session.isOpen && stateOfOther());
  assert.equal(seen, "down");
});

test("a session that opens while its manager stops leading is ended", async () => {
  await using cluster = await LoopbackCluster.start();
  let attempts = 0;
  const { dispatcher } = cluster;
  const accept = dispatcher.accept.bind(dispatcher);
  dispatcher.accept = (accepted) => {
    attempts += 1;
    accept(accepted);
  };
  const agent = await firstSessionBeside(cluster, () => void dispatcher.stop());
  await eventually("an answer", () => agent.session.isOpen || attempts > 2);
  assert.deepEqual([agent.session.isOpen, agent.roles], [false, []]);
});

test("a new node is in the store with its name when its session opens", async () => {
  await using cluster = await LoopbackCluster.start();
  const { store } = cluster;
  const certificates = await cluster.join("n1");
  const { nodeID } = certificates.identity;
  const update = store.update.bind(store);
  store.update = async (change) => {
    // A slow disk. The session must not open before the write is complete.
    await delay(pacedClock, "slow disk", 100);
    return await update(change);
  };
  const opened = Promise.withResolvers<string | undefined>();
  const onConnected = () => {
    const node = store.view().get("node", nodeID);
    opened.resolve(`${node?.description?.hostname} ${node?.status.state}`);
  };
  cluster.startAgentWith(certificates, { onConnected });
  assert.equal(await opened.promise, `${nodeID.slice(0, 6)} ready`);
});

test("a node that reports its Engine as unavailable is down, whenever the report arrives", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  const { nodeID } = certificates.identity;
  const reported = () => cluster.store.view().get("node", nodeID)?.status;
  const agent = cluster.startAgentWith(certificates, {});
  await eventually("ready", () => reported()?.state === "ready");
  const description = describeHost("n1");
  const runtimeProblem = "its container runtime is away: no answer";
  agent.session.reportDescription({ ...description, runtimeProblem });
  await eventually("down", () => reported()?.state === "down");
  assert.equal(reported()?.message, runtimeProblem);
  agent.session.reportDescription(description);
  await eventually("ready again", () => reported()?.state === "ready");
  assert.equal(reported()?.message, undefined);
});

test("a full disk on the manager ends no session, and nodes' reports are written when there is space", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const { nodeID, session } = agent;
  const node = () => cluster.store.view().get("node", nodeID);
  await eventually("ready", () => node()?.status.state === "ready");
  await cluster.store.update((tx) => tx.put("task", makeTask({ id: "t1", nodeID })));
  const write = cluster.store.update.bind(cluster.store);
  let refused = 0;
  cluster.store.update = () => {
    refused += 1;
    return Promise.reject(new UnavailableError("the disk is full, make room"));
  };
  session.reportStatus({ taskID: "t1", status: status("failed") });
  session.detach(["a1"]);
  await session.stop();
  session.reportDescription(describeHost("renamed"));
  session.start();
  await eventually("open, and all sent", () => session.isOpen && refused > 2);
  assert.ok(!agent.logged.some((line) => line.includes("session lost")), agent.logged.join(""));
  cluster.store.update = write;
  await eventually("the message", () => {
    const task = cluster.store.view().get("task", "t1" as TaskID);
    return task?.status.state === "failed" && node()?.description?.hostname === "renamed";
  });
});

test("a node reports the address of its tunnels, and the others get it until the report is withdrawn", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  const { nodeID } = certificates.identity;
  const reported = () => cluster.store.view().get("node", nodeID)?.status;
  const agent = cluster.startAgentWith(certificates, { dataPathAddr: "10.1.0.7" });
  await eventually("stored", () => reported()?.dataPathAddr === "10.1.0.7");
  assert.equal(reported()?.addr, "127.0.0.1");
  await agent.session.stop();
  cluster.startAgentWith(certificates, {});
  await eventually(
    "stored again",
    () => reported()?.state === "ready" && !reported()?.dataPathAddr,
  );
  const hostile = cluster.startAgentWith(certificates, { dataPathAddr: "10.1.0.7; flush" });
  await eventually("refused", () => hostile.logged.some((line) => line.includes("invalid")));
  assert.equal(reported()?.dataPathAddr, undefined);
});

test("a node that has left is no member again, though its daemon ended before it was done", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  await eventually("a session", () => agent.session.isOpen);
  await agent.session.leave();
  const again = cluster.startAgentWith(agent.certificates, {});
  assert.match(await eventually("the message", () => again.removed), /has left the cluster/);
  const node = cluster.store.view().get("node", agent.nodeID);
  assert.equal(node?.status.state, "down");
});

test("a copy of a host does not take over the original's session, and gets it when the original is gone", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  const original = cluster.startAgentWith(certificates, {});
  await eventually("a session", () => original.session.isOpen);
  using cable = new CuttableProxy(cluster.addr, "127.0.0.2");
  const copy = cluster.startAgentWith(certificates, { managers: [await cable.lay()] });
  await eventually("named", () => {
    const { networkProblems = [] } = cluster.store.view().get("node", original.nodeID) ?? {};
    return networkProblems.some((problem) => problem.includes("two hosts go by its certificate"));
  });
  assert.match(
    copy.session.certificateProblem,
    /another host, 127\.0\.0\.1, goes by this node's certificate/,
  );
  assert.ok(!original.logged.some((line) => line.includes("session lost")));
  await original.session.stop();
  await eventually("the copy's session", () => copy.session.isOpen);
});

test("a node whose own address changes reports it at once", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  let addr = "192.168.99.101";
  const agent = cluster.startAgentWith(certificates, { advertiseAddr: () => addr });
  const isAt = () => cluster.store.view().get("node", agent.nodeID)?.status.addr === addr;
  await eventually("the message", isAt);
  addr = "192.168.99.151";
  agent.session.reportDescription(describeHost("n1"));
  await eventually("the next message", isAt);
});

test("assignments come whole, then as changes; statuses go back and are stored", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const nodeID = agent.nodeID;
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "t1", nodeID, state: "assigned" }));
    tx.put("task", makeTask({ id: "t2", nodeID, state: "assigned" }));
    tx.put("task", makeTask({ id: "elsewhere", nodeID: "another", state: "assigned" }));
    tx.put("task", makeTask({ id: "pending", nodeID, state: "pending" }));
  });
  await eventually("two tasks", () => agent.tasks.length === 2);
  assert.deepEqual(agent.tasks.map(({ task }) => task.id).sort(), ["t1", "t2"]);

  const setsBefore = agent.taskSets;
  agent.session.reportStatus({ taskID: "t1", status: status("preparing") });
  agent.session.reportStatus({ taskID: "t1", status: status("running", "started") });
  agent.session.reportStatus({ taskID: "t2", status: status("rejected") });
  await eventually("stored", () => {
    const view = cluster.store.view();
    const states = ["t1", "t2"].map((id) => view.get("task", id)?.status.state);
    return states[0] === "running" && states[1] === "rejected";
  });
  assert.equal(cluster.store.view().get("task", "t1")?.status.message, "started");

  await cluster.store.update((tx) => tx.delete("task", "t2"));
  await eventually("one task", () => agent.tasks.length === 1);
  assert.equal(agent.taskSets, setsBefore + 1, "a node gets no echo of its own report");
});

test("a restarted manager is found again, and gets the missed reports", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const nodeID = agent.nodeID;
  await cluster.store.update((tx) =>
    tx.put("task", makeTask({ id: "t1", nodeID, state: "assigned" })),
  );
  await eventually("one task", () => agent.tasks.length === 1);
  await cluster.stopManager();
  await eventually("lost", () => agent.logged.some((line) => line.includes("session lost")));
  agent.session.reportStatus({ taskID: "t1", status: status("running") });
  await cluster.store.update((tx) =>
    tx.put("task", makeTask({ id: "t2", nodeID, state: "assigned" })),
  );
  await cluster.startManager();
  await eventually("status kept over the restart", () => {
    return cluster.store.view().get("task", "t1")?.status.state === "running";
  });
  await eventually("the new task too", () => agent.tasks.length === 2);
  await eventually("ready again", () => {
    return cluster.store.view().get("node", nodeID)?.status.state === "ready";
  });
});

test("a manager that moves notifies its connected nodes", async () => {
  await using cluster = await LoopbackCluster.start();
  const { nodeID } = cluster.certificates.identity;
  const move = (addr: string) =>
    cluster.store.update((tx) => {
      const manager = tx.get("node", nodeID);
      assert.ok(manager);
      const managerStatus = { leader: true, reachability: "reachable", addr } as const;
      tx.put("node", { ...manager, managerStatus });
    });
  await move("192.168.99.100:2377");
  const agent = await cluster.startAgent("n1");
  const isKnownAt = (addr: string) => () => agent.managers[0]?.addr === addr;
  await eventually("the first list", isKnownAt("192.168.99.100:2377"));
  await move("192.168.99.150:2377");
  await eventually("the next message", isKnownAt("192.168.99.150:2377"));
});

test("a removed node is notified, and refused when it connects again", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  await eventually("mesh", () => agent.mesh !== undefined);
  await cluster.store.update((tx) => tx.delete("node", agent.nodeID));
  const reason = await eventually("the message", () => agent.removed);
  assert.equal(reason, `node ${agent.nodeID} was removed from the cluster`);
  const again = cluster.startAgentWith(agent.certificates, {});
  assert.equal(await eventually("refused", () => again.removed), reason);
});

test("a manager that died as a node was removed gives that node's places in networks back", async () => {
  await using cluster = await LoopbackCluster.start();
  const { nodeID } = await cluster.startAgent("n1");
  await cluster.stopManager();
  const [gone, kept] = [makeAttachment({ nodeID: "gone" as NodeID }), makeAttachment({ nodeID })];
  await cluster.store.update((tx) => {
    for (const attachment of [gone, kept]) tx.put("attachment", attachment);
  });
  await cluster.startManager();
  const places = () => cluster.store.view().list("attachment");
  await eventually("given back", () => places().length === 1);
  assert.equal(places()[0]?.id, kept.id);
});

test("a node that leaves is down at once, and a stranger to the others", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const other = await cluster.startAgent("n2");
  await cluster.store.update((tx) => {
    for (const [index, { nodeID }] of [agent, other].entries()) {
      const node = tx.get("node", nodeID);
      assert.ok(node);
      tx.put("node", { ...node, index: index + 1, ingressAddress: `10.255.0.${index + 2}` });
    }
  });
  await eventually("both in the mesh", () => other.mesh?.nodes.length === 2);
  await agent.session.leave();
  const node = cluster.store.view().get("node", agent.nodeID);
  assert.equal(node?.status.state, "down");
  const left = await eventually("one less", () => other.mesh?.nodes.length === 1 && other.mesh);
  assert.deepEqual(
    left.nodes.map(({ nodeID }) => nodeID),
    [other.nodeID],
  );
});

/** A node whose session sends only the frames of the test. */
async function speaker(cluster: LoopbackCluster) {
  const { identity } = await cluster.join("n1");
  const stream = Object.assign(new EventEmitter(), { write: () => true, end() {}, destroy() {} });
  cluster.dispatcher.accept({
    identity,
    remoteAddress: "127.0.0.1",
    cutConnection() {},
    stream: stream as unknown as AcceptedStream["stream"],
  });
  const say = (kind: NonNullable<MessageInitShape<typeof AgentFrameSchema>["kind"]>) =>
    stream.emit("data", create(AgentFrameSchema, { kind }));
  return { identity, stream, say };
}

test("of several reports that a node sends after it was declared down, the last one counts", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity, say } = await speaker(cluster);
  const node = () => cluster.store.view().get("node", identity.nodeID);
  const report = (sequence: number, address: string) => {
    const description = encodeDescription({ ...describeHost("n1"), addresses: [address] });
    say({ case: "report", value: { sequence, description } });
  };
  say({
    case: "hello",
    value: { description: encodeDescription(describeHost("n1")), version: VERSION },
  });
  await eventually("ready", () => node()?.status.state === "ready");
  cluster.dispatcher.onMembership(identity.nodeID, "dead");
  await eventually("given up", () => node()?.status.state === "down");
  report(1, "10.0.0.1");
  report(2, "10.0.0.2");
  const address = await eventually("written", () => {
    const [last = ""] = node()?.description?.addresses ?? [];
    return last.startsWith("10.") && last;
  });
  assert.equal(address, "10.0.0.2");
  await eventually("stored", () => node()?.status.state === "ready");
});

test("a node keeps the version of its hello after a report", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity, say } = await speaker(cluster);
  const described = () => cluster.store.view().get("node", identity.nodeID)?.description;
  const version = "0.9.0";
  say({ case: "hello", value: { description: encodeDescription(describeHost("n1")), version } });
  assert.equal((await eventually("described", described)).version, version);
  const description = encodeDescription(describeHost("renamed"));
  say({ case: "report", value: { sequence: 1, description } });
  await eventually("renamed", () => described()?.hostname === "renamed");
  assert.equal(described()?.version, version);
});

test("a node that has announced its leave is gone, whatever it still reports", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity, say } = await speaker(cluster);
  const reported = () => cluster.store.view().get("node", identity.nodeID)?.status.state;
  say({
    case: "hello",
    value: { description: encodeDescription(describeHost("n1")), version: VERSION },
  });
  await eventually("ready", () => reported() === "ready");
  const description = encodeDescription({ ...describeHost("n1"), addresses: ["192.168.99.102"] });
  say({ case: "report", value: { sequence: 1, description } });
  say({ case: "leave", value: {} });
  say({ case: "heartbeat", value: { clockMs: BigInt(Date.now()) } });
  await eventually("all that these have begun", () => {
    const node = cluster.store.view().get("node", identity.nodeID);
    return node?.description?.addresses[0] === "192.168.99.102";
  });
  assert.equal(reported(), "down");
});

test("a node that asks for more than can be written has its session ended, and the store goes on", async () => {
  await using cluster = await LoopbackCluster.start();
  const { stream, say } = await speaker(cluster);
  const failures: { details?: string }[] = [];
  stream.on("error", (error: { details?: string }) => failures.push(error));
  say({
    case: "hello",
    value: { description: encodeDescription(describeHost("n1")), version: VERSION },
  });
  await eventually("a session", () => cluster.dispatcher.sessions === 1);
  for (let question = 0; question <= 1_024; question++) {
    say({ case: "attach", value: { question, network: "none" } });
  }
  await eventually("ended", () => failures.length > 0);
  assert.match(failures[0]?.details ?? "", /more attachments than/);
});

test("a lying agent changes nothing but its own tasks", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const nodeID = agent.nodeID;
  await cluster.store.update((tx) => {
    tx.put("task", makeTask({ id: "own", nodeID, state: "running" }));
    tx.put("task", makeTask({ id: "other", nodeID: "another", state: "running" }));
  });
  await eventually("one task", () => agent.tasks.length === 1);
  agent.session.reportStatus({ taskID: "other", status: status("failed") });
  agent.session.reportStatus({ taskID: "own", status: status("preparing") });
  agent.session.reportStatus({ taskID: "no-such-task", status: status("failed") });
  await eventually("logged", () =>
    cluster.logged.some((line) => line.includes("a task that is not its own")),
  );
  const view = cluster.store.view();
  assert.equal(view.get("task", "other")?.status.state, "running");
  assert.equal(view.get("task", "own")?.status.state, "running", "states only move forward");

  agent.session.reportStatus({ taskID: "own", status: status("orphaned") });
  await eventually("cut off", () => cluster.logged.some((line) => line.includes("cannot report")));
  assert.equal(cluster.store.view().get("task", "own")?.status.state, "running");
});

test("a node rejects a task of a newer manager that it cannot read, and runs its other tasks", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const { nodeID } = agent;
  await cluster.store.update((tx) => {
    const newer = makeTask({ id: "newer", nodeID, state: "assigned" });
    tx.put("task", { ...newer, desiredState: "hibernated" as TaskState });
    tx.put("task", makeTask({ id: "plain", nodeID, state: "assigned" }));
  });
  const { err = "" } = await eventually("rejected", () => {
    const status = cluster.store.view().get("task", "newer")?.status;
    return status?.state === "rejected" && status;
  });
  assert.match(err, /^this node runs Weft \S+ and cannot read .+ desiredState; update Weft/);
  assert.deepEqual(
    agent.tasks.map(({ task }) => task.id),
    ["plain"],
  );
  assert.equal(agent.logged.filter((line) => line.includes("session open")).length, 1);
});

test("a damaged service or task is named in the log and costs no other one", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const { nodeID } = agent;
  await publish(cluster, [agent]);
  await cluster.store.update((tx) => {
    const web = tx.get("service", "web");
    const task = tx.get("task", "t1");
    assert.ok(web !== undefined && task !== undefined);
    // As a later version's object might look to this one.
    const bad = { ...web, id: "bad" as ServiceID, spec: { name: "bad" }, endpoint: {} };
    tx.put("service", bad as unknown as Service);
    const { status: _status, ...rest } = task;
    tx.put("task", { ...rest, id: "t0" as TaskID, serviceID: bad.id } as unknown as Task);
    const good = makeService({ ...web, id: "good" });
    tx.put("service", good);
    tx.put("task", makeTask({ id: "t2", serviceID: "good", nodeID, state: "assigned" }));
  });
  await eventually("the good service", () =>
    agent.mesh?.networks[0]?.services.some(({ serviceID }) => serviceID === "good"),
  );
  await eventually("the good task", () => agent.tasks.some(({ task }) => task.id === "t2"));
  for (const subject of ["service bad", "task t0"]) {
    assert.ok(cluster.logged.some((line) => line.includes(`${subject} is not sent to the nodes`)));
  }
});

test("a state that this manager does not know costs a newer node only that status", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const { nodeID } = agent;
  await cluster.store.update((tx) => {
    for (const id of ["t1", "t2"]) tx.put("task", makeTask({ id, nodeID, state: "assigned" }));
  });
  agent.session.reportStatus({ taskID: "t1", status: status("hibernated" as TaskState) });
  agent.session.reportStatus({ taskID: "t2", status: status("running") });
  const view = () => cluster.store.view();
  await eventually("running", () => view().get("task", "t2")?.status.state === "running");
  assert.equal(view().get("task", "t1")?.status.state, "assigned");
  assert.equal(cluster.dispatcher.sessions, 1);
});

test("nodes are asked for their kernel tables, and those that do not answer are listed as missing", async () => {
  await using cluster = await LoopbackCluster.start();
  const talking = await cluster.startAgent("n1");
  const silent = await cluster.startAgent("n2");
  const live = ["10.255.0.9"];
  talking.kernel = {
    revision: 3,
    ports: [{ protocol: "tcp", publishedPort: 8080, live }],
    routed: live,
    connections: { "10.255.0.9": 2 },
    publishDefault: ["192.168.99.0/24"],
    traffic: {
      endpoints: [
        {
          protocol: "tcp",
          publishedPort: 8080,
          taskID: "t1",
          connections: 4,
          receivedBytes: 100,
          sentBytes: 900,
        },
      ],
      history: [{ at: 15_000, ports: [{ port: "tcp/8080", connections: 4, bytes: 1_000 }] }],
    },
  };
  await eventually("both ready", () => talking.roles.length > 0 && silent.roles.length > 0);
  for (const question of ["all", "traffic", "history"] as const) {
    const { kernels } = await cluster.dispatcher.surveyMesh(question);
    assert.deepEqual([...kernels], [[talking.nodeID, talking.kernel]]);
    assert.equal(talking.kernelQuestion, question);
  }
});

test("a node is not behind because of changes that do not concern it", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  const { nodeID } = agent;
  const surveyAt = async (revision: number) => {
    agent.kernel = { revision, ports: [], routed: [], connections: {} };
    const { mesh, kernels } = await cluster.dispatcher.surveyMesh();
    return { wanted: mesh.revision, found: kernels.get(nodeID)?.revision };
  };
  const received = () => agent.mesh?.revision ?? 0;
  await eventually("the mesh", () => received() > 0);
  await cluster.store.update((tx) => tx.put("network", makeOverlay({ id: "lan", name: "lan" })));
  const isCurrent = async () => {
    const { wanted, found } = await surveyAt(received());
    return received() < wanted && found === wanted;
  };
  const until = performance.now() + 120_000;
  while (!(await isCurrent())) assert.ok(performance.now() < until, "the node is behind");
  const earlier = received() - 1;
  assert.equal((await surveyAt(earlier)).found, earlier, "its kernel lacks a change of its own");
});

test("a node is asked for a packet's path; without an answer or a session there is no result", async () => {
  await using cluster = await LoopbackCluster.start();
  const talking = await cluster.startAgent("n1");
  const silent = await cluster.startAgent("n2");
  const asked: TraceQuestion[] = [];
  const trace: HostTrace = {
    revision: 3,
    port: {
      held: true,
      answered: true,
      service: { id: "s", name: "web", live: 1, draining: 0, boundTo: ["10.0.0.0/8"] },
    },
    endpoints: 1,
    offload: [{ path: "ports", reason: "forwarded", packets: 5 }],
    ways: [
      {
        steps: ["n1: forwarded to 10.255.0.9:80"],
        outcome: {
          kind: "tunnel",
          at: "n1",
          to: "n2",
          packet: {
            from: { host: "n2", link: "weft0", etherSource: "02:42:0a:ff:00:02" },
            source: "1.1.1.1",
            destination: "10.255.0.9",
            protocol: "tcp",
            port: 80,
          },
        },
      },
    ],
    wanted: [
      { steps: [], outcome: { kind: "dropped", at: "n1", in: "forward" } },
      {
        steps: [],
        outcome: {
          kind: "task",
          at: "n1",
          to: "10.255.0.9:80",
          seenAs: "1.1.1.1",
          replyThrough: "n1",
        },
      },
      { steps: [], outcome: { kind: "gone", at: "n1", source: "1.1.1.1" } },
      { steps: [], outcome: { kind: "process", at: "n1" } },
      { steps: [], outcome: { kind: "refused", at: "n1" } },
    ],
    known: [{ state: "ESTABLISHED", to: "10.255.0.9:80" }],
    unknown: ["inet weft nat_prerouting"],
  };
  talking.trace = (packet) => {
    asked.push(packet);
    return trace;
  };
  await eventually("both ready", () => talking.roles.length > 0 && silent.roles.length > 0);
  const packet: TraceQuestion = {
    from: { kind: "uplink" },
    source: "1.1.1.1",
    destination: "192.168.99.100",
    protocol: "tcp",
    port: 8080,
    clientPort: 4000,
  };
  const { revision, ...reported } = await cluster.dispatcher.traceOn(talking.nodeID, packet);
  assert.deepEqual(reported, { trace });
  assert.deepEqual(asked, [packet]);
  assert.deepEqual(await cluster.dispatcher.traceOn(silent.nodeID, packet), { revision });
  assert.deepEqual(await cluster.dispatcher.traceOn("nobody", packet), { revision });
});

test("a manager whose store is read-only starts nevertheless, with the nodes' stored states", async () => {
  const store = createMemoryStore();
  const node = makeNode();
  await store.update((tx) => tx.put("node", node));
  const error = new UnavailableError("cannot write the cluster store: the disk is full, make room");
  const full: Store = {
    secrets: store.secrets,
    update: () => Promise.reject(error),
    close: () => store.close(),
    view: () => store.view(),
    subscribe: (listener) => store.subscribe(listener),
    copyTo: (directory) => store.copyTo(directory),
  };
  const lines: string[] = [];
  const log = createLogger({ write: (line) => void lines.push(line) });
  const dispatcher = new Dispatcher({
    ...fakeHostParts(),
    store: full,
    clock: new FakeClock(),
    log,
    onGone() {},
  });
  await dispatcher.start();
  assert.ok(lines.some((line) => line.includes("the disk is full, make room")));
  assert.equal(store.view().get("node", node.id)?.status.state, "ready");
  await dispatcher.stop();
});
