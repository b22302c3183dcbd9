/** The three rules, with nodes that look into their directories. test/sim/procedures types whole procedures. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { NODE_FEATURES } from "../../shared/cluster/nodes/node-features.ts";
import type { EncodedRecord, Mount, NodeDescription } from "../../shared/cluster/objects.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { removalRefusal } from "../causes/nodes/node-removal.ts";
import { markAllUnknown, setNodeReachable } from "../dispatcher/nodes/node-writes.ts";
import { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  DATA,
  deploy,
  removeNode,
  scale,
  setPolicy,
  shutDown,
} from "../orchestrator/testing/volume-clusters.ts";
import { trialOn } from "../store/trial.ts";
import { forgetCopies } from "./volume-choices.ts";
import { putClaims } from "./volume-claim-writes.ts";

const BIND: Mount = { type: "bind", source: "/srv", target: "/data" };
const GLOBAL = { mode: { global: {} } };

type Look = "empty" | "filled" | "shared";

/** A cluster with `stay`, in which `db` has started on n1. */
async function started(mount = DATA, spec = {}, nodes = ["n1", "n2"]) {
  const cluster = await SimulatedCluster.of(nodes);
  const name = mount.source ?? "";
  /** The node reports its look into the directory, and this record of the task that ran first. */
  const report = async (
    id: string,
    look?: Look,
    record?: Partial<EncodedRecord> | readonly Partial<EncodedRecord>[],
    hostname = id,
  ) => {
    const slot = first?.slot === undefined ? {} : { slot: first.slot };
    const writers = [{ service: "db", serviceID: "db", taskID: first?.id ?? "", turn: 1, ...slot }];
    const copy = { volume: name, identity: id, disk: "", generation: id, continues: [], writers };
    const records = [record ?? []].flat().map((each) => ({ ...copy, ...each }));
    const fields: Partial<NodeDescription> = {
      features: NODE_FEATURES,
      localVolumes: look === undefined || mount.type === "bind" ? [] : [name],
      ...(look && { [`${look}Volumes`]: [name] }),
      ...(mount.type === "bind"
        ? { copyRecords: [], bindRecords: records }
        : { copyRecords: records }),
    };
    const { description = assert.fail() } = makeNode({ hostname, description: fields });
    await setNodeReachable(cluster.store, id, { description, writers: [] });
    await cluster.advance(1_000);
  };
  await deploy(cluster, "db", spec, [mount]);
  const [first] = cluster.running("db");
  for (const id of nodes.slice(1)) await report(id);
  const causes = () => {
    const snapshot = cluster.store.view();
    const service = snapshot.get("service", "db") ?? assert.fail();
    return diagnoser(snapshot, 0)(service).causes.filter(({ kind }) => kind !== "crash");
  };
  return {
    cluster,
    report,
    causes,
    /** The places of `db`, and its problems. */
    outcome: () => [cluster.spread("db"), ...causes().map(({ problem }) => problem)],
    async crash() {
      for (const { id } of cluster.running("db")) await cluster.endTask(id, "failed");
      await cluster.advance(60_000);
    },
    async forget(id: string) {
      await cluster.store.update((tx) => forgetCopies(tx, name, new Set([id])));
      await cluster.advance(10_000);
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

const FILES = { content: "files" } as const;
const LOST = { ...FILES, isMissing: true } as const;

for (const [what, mount, spec, nodes, problem] of [
  ["a volume", DATA, {}, ["n1", "n2"], /waits for its data: volume data is empty on n1/],
  ["a bind mount", BIND, {}, ["n1", "n2"], /waits for its data: directory \/srv is empty on n1/],
  ["a global service's volume", DATA, GLOBAL, ["n1"], /volume data is empty on n1/],
  ["a global service's bind mount", BIND, GLOBAL, ["n1"], /directory \/srv is empty on n1/],
] as const) {
  for (const end of ["its files are back", "a user has put files there", "a user gives them up"]) {
    test(`a task waits if ${what} has lost its files, until ${end}`, async () => {
      await using it = await started(mount, spec, [...nodes]);
      await it.report("n1", "filled", FILES);
      await it.report("n1", "empty", LOST);
      await it.crash();
      assert.equal(it.cluster.spread("db"), "");
      assert.match(it.outcome().join(), problem);
      const fix = it.causes()[0]?.fix ?? "";
      assert.equal(fix.match(/run '([^']*)'/)?.[1], `weft volume forget ${mount.source} n1`);
      assert.match(fix, /weft\.failover\.after=0/);
      if (end === "a user gives them up") await it.forget("n1");
      else await it.report("n1", "filled", end === "its files are back" ? FILES : LOST);
      assert.equal(it.cluster.running("db").length, 1);
      if (end !== "a user gives them up") assert.equal(it.cluster.spread("db"), "n1:1");
    });
  }
}

test("with leave, a task on an empty directory has a problem until a user replaces the files", async () => {
  await using it = await started(BIND, {}, ["n1"]);
  await setPolicy(it.cluster, "leave");
  await it.report("n1", "empty", LOST);
  assert.deepEqual(it.outcome(), ["n1:1"], "a container keeps its directory");
  await it.crash();
  assert.deepEqual(it.outcome(), [
    "n1:1",
    "the task may run without its data: directory /srv is empty on n1",
  ]);
  await it.report("n1", "filled", { ...LOST, isReplaced: true });
  assert.deepEqual(it.outcome(), ["n1:1"]);
});

const RENAMED = { ...DATA, source: "rows" };

async function describeNode(
  cluster: SimulatedCluster,
  id: string,
  fields: Partial<NodeDescription>,
) {
  await cluster.store.update((tx) => {
    const { description = assert.fail(), ...node } = tx.get("node", id) ?? assert.fail();
    tx.put("node", { ...node, description: { ...description, ...fields } });
  });
}

function mountInstead(cluster: SimulatedCluster, mount: Mount) {
  return cluster.updateService("db", (spec) => {
    const containerSpec = { ...spec.taskTemplate.containerSpec, mounts: [mount] };
    return { ...spec, taskTemplate: { ...spec.taskTemplate, containerSpec } };
  });
}

for (const [what, mount, waits] of [
  ["another name", RENAMED, true],
  ["another name, at the parent path", { ...RENAMED, target: "/" }, true],
  ["a bind mount in its place", BIND, true],
  ["another name, at another path", { ...RENAMED, target: "/database" }, false],
] as const) {
  test(`an update ${waits ? "waits" : "continues"} if the volume gets ${what}`, async () => {
    await using it = await started();
    const writers = [{ service: "db", serviceID: "db", slot: 1, taskID: "t", turn: 1 }];
    await it.report("n1", "filled", {
      ...FILES,
      writers: writers.map((each) => ({ ...each, target: "/data" })),
    });
    await mountInstead(it.cluster, mount);
    await it.cluster.advance(60_000);
    const [task] = it.cluster.running("db");
    assert.deepEqual(task?.spec.containerSpec.mounts, [waits ? DATA : mount]);
    assert.equal(
      /waits for its data, which is in volume data on n1/.test(it.outcome().join()),
      waits,
    );
  });
}

test("with leave, a task on its renamed and empty volume has a problem", async () => {
  await using it = await started(DATA, {}, ["n1"]);
  await setPolicy(it.cluster, "leave");
  await mountInstead(it.cluster, RENAMED);
  const writer = { service: "db", serviceID: "db", slot: 1, target: "/data" };
  await it.report("n1", "filled", [
    { ...FILES, writers: [{ ...writer, taskID: "old", turn: 1 }] },
    { ...FILES, volume: "rows", writers: [{ ...writer, taskID: "new", turn: 2, emptyTurn: 2 }] },
  ]);
  assert.deepEqual(it.outcome(), [
    "n1:1",
    "the task runs without its data, which is in volume data on n1",
  ]);
  await it.forget("n1");
  assert.deepEqual(it.outcome(), ["n1:1"]);
});

test("a task waits if it returns to a volume that lacks its later writes", async () => {
  await using it = await started(DATA, {}, ["n1"]);
  const writer = { service: "db", serviceID: "db", slot: 1, target: "/data" };
  await it.report("n1", "filled", [
    { ...FILES, volume: "rows", writers: [{ ...writer, taskID: "old", turn: 1 }] },
    { ...FILES, writers: [{ ...writer, taskID: "new", turn: 2 }] },
  ]);
  await describeNode(it.cluster, "n1", {
    localVolumes: ["data", "rows"],
    filledVolumes: ["data", "rows"],
  });
  await mountInstead(it.cluster, RENAMED);
  await it.cluster.advance(60_000);
  const mounted = () => it.cluster.running("db")[0]?.spec.containerSpec.mounts;
  assert.deepEqual(mounted(), [DATA]);
  assert.match(
    it.outcome().join(),
    /is in volume data on n1: volume rows has only its earlier files/,
  );
  await it.forget("n1");
  assert.deepEqual(mounted(), [RENAMED]);
});

test("a task waits if several nodes have files in the bind mount that replaces its volume", async () => {
  await using it = await started();
  const writer = { service: "db", serviceID: "db", slot: 1, target: "/data" };
  await it.report("n1", "filled", { ...FILES, writers: [{ ...writer, taskID: "t", turn: 1 }] });
  await describeNode(it.cluster, "n1", { filledVolumes: ["/srv", "data"] });
  await describeNode(it.cluster, "n2", { filledVolumes: ["/srv"] });
  await mountInstead(it.cluster, BIND);
  await it.cluster.advance(60_000);
  assert.deepEqual(it.cluster.running("db")[0]?.spec.containerSpec.mounts, [DATA]);
  assert.match(it.outcome().join(), /several nodes have files in directory \/srv/);
  await it.cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, placement: { constraints: ["node.id==n2"] } },
  }));
  await it.cluster.advance(60_000);
  assert.equal(it.cluster.spread("db"), "n2:1");
});

for (const mount of [DATA, BIND]) {
  test(`a node with the only copy of a ${mount.type} is not removed unasked, and is named afterwards`, async () => {
    await using it = await started(mount);
    await it.report("n1", "filled", FILES);
    const refusalOf = (id: string) => {
      const snapshot = it.cluster.store.view();
      return removalRefusal(snapshot, snapshot.get("node", id) ?? assert.fail());
    };
    assert.match(
      refusalOf("n1") ?? "",
      new RegExp(`only copy of the data of db, in \\w+ ${mount.source}\\.`),
    );
    assert.equal(refusalOf("n2"), undefined);
    await removeNode(it.cluster, "n1");
    await it.cluster.advance(10_000);
    assert.match(it.outcome().join(), /^n2:1,.*without its data.* on the removed node n1/);
  });
}

test("a global service's copy on an excluded node does not replace its only copy", async () => {
  await using it = await started(DATA, GLOBAL);
  for (const id of ["n1", "n2"]) await it.report(id, "filled", FILES);
  const refusal = () => {
    const snapshot = it.cluster.store.view();
    return removalRefusal(snapshot, snapshot.get("node", "n1") ?? assert.fail());
  };
  assert.equal(refusal(), undefined);
  await it.cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, placement: { constraints: ["node.id==n1"] } },
  }));
  assert.match(refusal() ?? "", /only copy of the data of db/);
});

test("a stopped replica of 0.8.0 returns to the bind mount that it has recorded", async () => {
  await using it = await started(BIND);
  await it.report("n1", "filled", FILES);
  await scale(it.cluster, "db", 0);
  await it.report("n2", "filled");
  await it.cluster.changeNode("n1", { availability: "drain" });
  await it.cluster.restart(() => it.cluster.store.update((tx) => putClaims(tx, [])));
  await scale(it.cluster, "db", 1);
  assert.match(it.outcome().join(), /^,.*waits for n1, which has its directory \/srv/);
  assert.match(it.causes()[0]?.fix ?? "", /with :ro holds no task.*weft\.failover\.after=0/);
});

const DEVICE: Mount = {
  ...DATA,
  volumeOptions: { driverConfig: { name: "local", options: { o: "bind", device: "/disk" } } },
};

for (const [what, mount, look] of [
  ["volume", DATA, "empty"],
  ["removed volume's device", DEVICE, undefined],
] as const) {
  test(`a global task that its node holds for an empty ${what} names the way out`, async () => {
    await using it = await started(mount, GLOBAL, ["n1"]);
    await it.report("n1", "filled", FILES);
    await it.report("n1", look, LOST);
    const [task = assert.fail()] = it.cluster.running("db");
    const findings = { waiting: { step: "container", error: "volume data is empty" } } as const;
    const status = { ...task.status, state: "preparing", findings } as const;
    const trial = trialOn(it.cluster.store.view());
    trial.put("task", { ...task, status });
    const causes = diagnoser(trial, 0)(trial.get("service", "db") ?? assert.fail()).causes;
    assert.deepEqual(
      causes.map(({ problem }) => problem),
      ["the task waits for its data: volume data is empty on n1"],
    );
    assert.match(causes[0]?.fix ?? "", /failover\.after=0.*run 'weft volume forget data n1'/);
  });
}

test("a task that has started without its disk has a problem after the disk is mounted", async () => {
  await using it = await started(BIND, {}, ["n1"]);
  await setPolicy(it.cluster, "leave");
  const writers = [{ service: "db", serviceID: "db", slot: 1, taskID: "earlier", turn: 0 }];
  await it.report("n1", "filled", [
    { ...FILES, directory: "a", generation: "a", mountPoint: "/srv", writers },
    { ...LOST, directory: "b", mountPoint: "/" },
  ]);
  assert.deepEqual(it.outcome(), [
    "n1:1",
    "directory /srv has other writes on n1, which the disk at /srv hides",
  ]);
  await it.forget("n1");
  assert.deepEqual(it.outcome(), ["n1:1"]);
});

test("a drained copy without files holds its task only until the node has looked again", async () => {
  await using it = await started();
  await it.report("n1", "empty", {});
  await it.cluster.changeNode("n1", { availability: "drain" });
  assert.equal(it.cluster.spread("db"), "");
  await it.report("n1", "empty", { content: "none" });
  assert.deepEqual(it.outcome(), ["n2:1"]);
});

for (const [look, expected] of [
  ["filled", "n2:1"],
  ["empty", ""],
] as const) {
  test(`a new constraint ${expected ? "leads" : "does not lead"} a task to a user's ${look} volume`, async () => {
    await using it = await started();
    await it.report("n1", "filled", FILES);
    await it.report("n2", look);
    assert.deepEqual(it.outcome(), ["n1:1"]);
    await scale(it.cluster, "db", 0);
    await it.cluster.updateService("db", (spec) => ({
      ...spec,
      taskTemplate: { ...spec.taskTemplate, placement: { constraints: ["node.id==n2"] } },
    }));
    await scale(it.cluster, "db", 1);
    assert.equal(it.cluster.spread("db"), expected);
  });
}

for (const [what, fields, expected] of [
  ["deleted", { isDeleted: true }, "n2:1"],
  ["on a disk that is away", {}, ""],
] as const) {
  test(`a task ${expected ? "takes" : "does not take"} a user's files if its own copy is ${what}`, async () => {
    await using it = await started();
    await it.report("n1", "filled", FILES);
    await scale(it.cluster, "db", 0);
    await it.report("n2", "filled");
    await it.report("n1", undefined, { ...LOST, ...fields });
    await scale(it.cluster, "db", 1);
    assert.equal(it.cluster.spread("db"), expected);
  });
}

test("a task with an emptied bind mount takes no other host's files unasked", async () => {
  await using it = await started(BIND);
  await it.report("n1", "filled", FILES);
  await scale(it.cluster, "db", 0);
  await it.report("n2", "filled");
  await it.report("n1", "empty", { ...LOST, isDeleted: true });
  await scale(it.cluster, "db", 1);
  assert.equal(it.cluster.spread("db"), "");
  assert.match(it.causes()[0]?.fix ?? "", /'weft volume return \/srv n2'/);
});

test("a drained node keeps its task from a user's files, and the advice offers those first", async () => {
  await using it = await started();
  await it.report("n1", "filled", FILES);
  await it.report("n2", "filled");
  await it.cluster.changeNode("n1", { availability: "drain" });
  assert.equal(it.cluster.spread("db"), "");
  assert.equal(it.causes()[0]?.fix.match(/run '([^']*)'/)?.[1], "weft volume return data n2");
});

for (const [mode, spec] of Object.entries({ replicated: {}, global: GLOBAL })) {
  test(`a reinstalled host starts a ${mode} database only with files`, async () => {
    await using it = await started(DATA, spec, ["n1"]);
    await it.report("n1", "filled", FILES);
    await it.cluster.changeNode("n1", { state: "down" });
    await it.cluster.store.update((tx) => {
      const { description: _, ...again } = makeNode({ id: "again", state: "unknown" });
      tx.put("node", {
        ...again,
        status: { ...again.status, addr: tx.get("node", "n1")?.status.addr ?? "" },
      });
    });
    const onNewNode = () => it.cluster.running("db").filter(({ nodeID }) => nodeID === "again");
    await it.report("again", "empty", undefined, "n1");
    await it.cluster.advance(60_000);
    assert.deepEqual(onNewNode(), []);
    await it.report("again", "filled", undefined, "n1");
    assert.equal(onNewNode().length, 1);
  });
}

for (const mount of [DATA, BIND]) {
  test(`a task with a ${mount.type} on shared storage does not wait for a reboot`, async () => {
    await using it = await started(mount);
    await it.report("n1", "shared", { isShared: true });
    await it.report("n2", "shared");
    await shutDown(it.cluster, "n1");
    const [successor] = it.cluster.running("db").filter(({ nodeID }) => nodeID === "n2");
    assert.deepEqual(successor?.requiredShares, [mount.source]);
  });

  test(`a task with a ${mount.type} leaves a node that has lost the shared mount`, async () => {
    await using it = await started(mount);
    await setPolicy(it.cluster, "leave");
    await it.report("n1", "shared", { isShared: true });
    await it.report("n2", "shared");
    await it.report("n1", "empty", { isShared: true, isMissing: true });
    await it.crash();
    assert.deepEqual(it.outcome(), ["n2:1"]);
  });
}

for (const [what, mayBeOld, record, constraints, expected] of [
  ["an ordinary start", false, {}, [], "n1:1"],
  ["a restore", true, {}, [], ""],
  ["a restore, if a constraint excludes that node", true, {}, ["node.id==n1"], "n1:1"],
  ["a start whose store lacks a move", false, { isSent: true }, [], ""],
] as const) {
  test(`a stopped database ${expected ? "starts beside" : "waits for"} a node that is off after ${what}`, async () => {
    await using it = await started();
    await it.report("n1", "filled", FILES);
    await scale(it.cluster, "db", 0);
    await it.cluster.updateService("db", (spec) => ({
      ...spec,
      taskTemplate: { ...spec.taskTemplate, placement: { constraints } },
    }));
    await it.cluster.restart(() => markAllUnknown(it.cluster.store, { mayBeOld }));
    // The waits of a restore outlast the next start.
    await it.cluster.restart(() => markAllUnknown(it.cluster.store));
    await it.report("n1", "filled", { ...FILES, ...record });
    await scale(it.cluster, "db", 1);
    if (constraints.length === 0) assert.equal(it.cluster.spread("db"), "", "n2 may reconnect");
    await it.cluster.changeNode("n2", { state: "down" });
    assert.equal(it.cluster.spread("db"), expected);
    if (expected !== "") assert.deepEqual(it.outcome(), [expected]);
  });
}
