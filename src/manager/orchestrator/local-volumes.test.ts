/** Tasks return to the nodes with their local volumes, and do not start beside a stopping writer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, ServiceSpec, Task } from "../../shared/cluster/objects.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { SimulatedCluster } from "./testing/simulated-cluster.ts";
import {
  claims,
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  remove,
  removeNode,
  STAY,
  scale,
  update,
} from "./testing/volume-clusters.ts";

const WAIT_MS = 30_000;
const DAY_MS = 86_400_000;
const JOB = { mode: { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } } };
const START_FIRST = { updateConfig: { parallelism: 1, order: "start-first" } } as const;
const HOST_PORT: Partial<ServiceSpec> = {
  endpointSpec: {
    mode: "vip",
    ports: [{ protocol: "tcp", targetPort: 80, publishedPort: 80, publishMode: "host" }],
  },
};

type Act = (cluster: SimulatedCluster) => Promise<unknown>;

const places = (cluster: SimulatedCluster, id: string) =>
  cluster.running(id).map(({ nodeID }) => nodeID);

const RESTARTS: Record<string, Act> = {
  "an update": (cluster) => update(cluster, "db"),
  "a rollback": async (cluster) => {
    await update(cluster, "db");
    await cluster.rollBack("db");
    await cluster.settle();
  },
  "scaling to 0 and back": async (cluster) => {
    await scale(cluster, "db", 0);
    await scale(cluster, "db", 1);
  },
  "a removal, a new leader and a new deploy": async (cluster) => {
    await remove(cluster, "db");
    await cluster.restart();
    await deploy(cluster, "db");
  },
};

for (const [what, act] of Object.entries(RESTARTS)) {
  for (const [kind, spec] of Object.entries({
    "": {},
    " with start-first": START_FIRST,
    " with a host-mode port": HOST_PORT,
  })) {
    test(`${what}${kind} leaves a task with its volume`, async () => {
      await using cluster = await database(spec);
      const [before] = cluster.running("db");
      await act(cluster);
      assert.deepEqual(places(cluster, "db"), ["n1"]);
      assert.notEqual(cluster.running("db")[0]?.id, before?.id);
    });
  }

  test(`${what} waits for a paused node, and then moves the task`, async () => {
    await using cluster = await database();
    await cluster.changeNode("n1", { availability: "pause" });
    await (what === "a rollback" ? update(cluster, "db") : act(cluster));
    await cluster.advance(WAIT_MS - 1);
    assert.deepEqual(places(cluster, "db"), /update|rollback/.test(what) ? ["n1"] : []);
    await cluster.advance(1);
    assert.deepEqual(claims(cluster), ["data db.1 n2 left n1"]);
  });
}

for (const [what, spec, mount] of [
  ["a cache", { labels: { "weft.failover.after": "0" } }, DATA],
  ["a read-only bind mount", {}, { type: "bind", source: "/srv", target: "/data", readOnly: true }],
  ["a system's path", {}, { type: "bind", source: "/var/lib/docker/", target: "/data" }],
  ["an anonymous volume", {}, { type: "volume", target: "/data" }],
  ["a volume for each task", {}, { ...DATA, source: "data-{{.Task.ID}}" }],
  ["a volume for each node", {}, { ...DATA, source: "data-{{.Node.Hostname}}" }],
  ["a plugin's volume", {}, { ...DATA, volumeOptions: { driverConfig: { name: "disks" } } }],
] as const) {
  test(`an update places a task with ${what} freely`, async () => {
    await using cluster = await database(spec, [mount]);
    await update(cluster, "db");
    assert.deepEqual([places(cluster, "db"), claims(cluster)], [["n2"], []]);
  });
}

test("a volume that its node does not list as local, as with NFS, binds no task", async () => {
  await using cluster = await database();
  await listVolumes(cluster, { n1: [], n2: [] });
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await update(cluster, "db");
  assert.deepEqual([cluster.spread("db"), cluster.spread("web")], ["n2:1", "n2:1"]);
});

for (const source of ["data", "data-{{.Task.Slot}}"]) {
  test(`each replica keeps its own copy of ${source}, and new ones spread`, async () => {
    await using cluster = await database({}, [{ ...DATA, source }], ["n1", "n2", "n3"]);
    await scale(cluster, "db", 3);
    assert.deepEqual(places(cluster, "db"), ["n1", "n2", "n3"]);
    await scale(cluster, "db", 0);
    await scale(cluster, "db", 3);
    await update(cluster, "db");
    assert.deepEqual(places(cluster, "db"), ["n1", "n2", "n3"]);
  });
}

test("a replica that a drain has put beside another one returns with the next update", async () => {
  await using cluster = await database();
  await scale(cluster, "db", 2);
  await cluster.changeNode("n1", { availability: "drain" });
  assert.deepEqual(places(cluster, "db"), ["n2", "n2"]);
  await cluster.changeNode("n1", { availability: "active" });
  await update(cluster, "db");
  assert.deepEqual(places(cluster, "db"), ["n1", "n2"]);
});

test("tasks of an earlier version get their claims without a restart", async () => {
  await using cluster = await database();
  const [before] = cluster.running("db");
  await cluster.store.update((tx) => {
    for (const { volumeClaims: _, ...node } of tx.list("node")) tx.put("node", node);
  });
  await cluster.restart();
  assert.deepEqual([claims(cluster), cluster.running("db")], [["data db.1 n1"], [before]]);
});

test("a new service takes the node that lists its volume, and is free after the volume's removal", async () => {
  await using cluster = await database();
  await listVolumes(cluster, { n1: ["data", "old"], n2: [] });
  await deploy(cluster, "app", {}, [{ ...DATA, source: "old" }]);
  assert.equal(cluster.spread("app"), "n1:1");
  await remove(cluster, "db");
  await listVolumes(cluster, { n1: ["old"] });
  assert.deepEqual(claims(cluster), ["old app.1 n1"]);
  await deploy(cluster, "db", { labels: STAY });
  assert.equal(cluster.spread("db"), "n2:1");
});

for (const [what, spec, mount, spread] of [
  ["a writer", {}, DATA, "n1:1"],
  ["a job", JOB, DATA, "n1:1"],
  ["each replica of a reader", { mode: { replicated: { replicas: 2 } } }, READ_ONLY, "n1:2"],
] as const) {
  test(`${what} lands with the service whose volume it shares`, async () => {
    await using cluster = await database();
    await listVolumes(cluster, { n1: ["data"], n2: ["data"] });
    await deploy(cluster, "other", spec, [mount]);
    assert.equal(cluster.spread("other"), spread);
  });
}

test("services that share a volume move together, and a renamed one leaves no claim", async () => {
  await using cluster = await database({}, [DATA], ["n1", "n2", "n3"]);
  await deploy(cluster, "cron");
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await cluster.changeNode("n1", { availability: "drain" });
  const spreads = ["db", "cron", "web"].map((id) => cluster.spread(id));
  assert.deepEqual(spreads, ["n2:1", "n2:1", "n2:1"]);
  await remove(cluster, "cron");
  await deploy(cluster, "timer");
  assert.deepEqual(claims(cluster), ["data db.1 n2 left n1", "data timer.1 n2"]);
});

test("a reader stays with the volume through a short absence of its node", async () => {
  await using cluster = await database();
  await deploy(cluster, "web", {}, [READ_ONLY]);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS - 1);
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(DAY_MS);
  assert.equal(cluster.spread("web"), "n1:1");
});

test("the claim follows a failover, and returns with its node", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  assert.deepEqual(claims(cluster), ["data db.1 n2 left n1"]);
  await cluster.changeNode("n1", { state: "ready" });
  await update(cluster, "db");
  assert.deepEqual([claims(cluster), places(cluster, "db")], [["data db.1 n1 left n2"], ["n1"]]);
});

test("a stack that is deployed while its node is away returns to that node", async () => {
  await using cluster = await database();
  await remove(cluster, "db");
  await cluster.changeNode("n1", { state: "down" });
  await deploy(cluster, "db");
  await cluster.advance(WAIT_MS);
  assert.deepEqual(places(cluster, "db"), ["n2"]);
  await cluster.changeNode("n1", { state: "ready" });
  assert.deepEqual([claims(cluster), places(cluster, "db")], [["data db.1 n1 left n2"], ["n1"]]);
});

test("an update's prepared task keeps its node through a short absence", async () => {
  await using cluster = await database();
  cluster.requested = (task) => (task.desiredState === "shutdown" ? "running" : task.desiredState);
  await update(cluster, "db");
  await cluster.changeNode("n1", { state: "down" });
  cluster.requested = (task) => task.desiredState;
  await cluster.changeNode("n1", { state: "ready" });
  assert.deepEqual(places(cluster, "db"), ["n1"]);
});

test("a task that a drain has moved keeps its new data in later updates", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "drain" });
  await cluster.changeNode("n1", { availability: "active" });
  await update(cluster, "db");
  assert.deepEqual(claims(cluster), ["data db.1 n2 left n1"]);
  await listVolumes(cluster, { n1: [] });
  assert.deepEqual(claims(cluster), ["data db.1 n2"]);
});

for (const [what, leave] of Object.entries<Act>({
  drained: (cluster) => cluster.changeNode("n1", { availability: "drain" }),
  down: (cluster) => cluster.changeNode("n1", { state: "down" }),
})) {
  test(`with "stay", a task and a job wait for a node that is ${what}`, async () => {
    await using cluster = await database({ labels: STAY });
    await leave(cluster);
    await deploy(cluster, "backup", { ...JOB, labels: STAY }, [READ_ONLY]);
    await cluster.advance(DAY_MS);
    await cluster.advance(DAY_MS);
    assert.deepEqual([cluster.spread("db"), cluster.spread("backup")], ["", ""]);
    await cluster.changeNode("n1", { state: "ready", availability: "active" });
    assert.deepEqual([cluster.spread("db"), cluster.spread("backup")], ["n1:1", "n1:1"]);
  });

  for (const [how, release] of Object.entries<Act>({
    "the node is removed": (cluster) => removeNode(cluster, "n1"),
    "the label is removed": (cluster) =>
      cluster.updateService("db", (spec) => ({ ...spec, labels: {} })),
  })) {
    test(`with "stay", a task leaves a node that is ${what} when ${how}`, async () => {
      await using cluster = await database({ labels: STAY });
      await leave(cluster);
      await cluster.advance(DAY_MS);
      await release(cluster);
      await cluster.settle();
      assert.deepEqual(claims(cluster), ["data db.1 n2 left n1"]);
    });
  }
}

for (const [labels, node] of [
  [{}, "n2"],
  [STAY, "n1"],
] as const) {
  test(`a constraint against its node leaves a task with ${JSON.stringify(labels)} on ${node}`, async () => {
    await using cluster = await database({ labels });
    const placement = { constraints: ["node.id!=n1"] };
    await cluster.updateService("db", (spec) => ({
      ...spec,
      taskTemplate: { ...spec.taskTemplate, placement },
    }));
    await cluster.settle();
    assert.deepEqual(places(cluster, "db"), [node]);
  });
}

/** The service's present tasks ignore their stop signal. Returns the function that ends them. */
function stopSlowly(cluster: SimulatedCluster, id: string): () => Promise<unknown> {
  const slow = new Set(cluster.running(id).map((task) => task.id));
  cluster.requested = (task) => (slow.has(task.id) ? "running" : task.desiredState);
  return () => {
    slow.clear();
    return cluster.settle();
  };
}

const statesOf = (cluster: SimulatedCluster) =>
  cluster.store
    .view()
    .list("task")
    .filter((task: Task) => task.serviceID !== "load" && !hasEnded(task))
    .map(({ status }) => status.state)
    .sort();

const NFS: Mount = { ...DATA, volumeOptions: { driverConfig: { options: { o: "addr=nas" } } } };
const BIND: Mount = { type: "bind", source: "/srv", target: "/data" };

for (const [what, spec, mount] of [
  ["a service", {}, DATA],
  ["a job", JOB, DATA],
  ["a global service", { mode: { global: {} } }, BIND],
  ["a service on another node", {}, NFS],
] as const) {
  test(`${what} starts only when the removed service of its name has stopped writing`, async () => {
    await using cluster = await database({}, [{ ...mount, readOnly: false }]);
    const end = stopSlowly(cluster, "db");
    await remove(cluster, "db");
    await deploy(cluster, "next", { ...spec, name: "db" }, [mount]);
    await cluster.advance(WAIT_MS);
    const others = mount === BIND ? ["n2"] : [];
    assert.deepEqual(places(cluster, "next"), others);
    assert.equal(statesOf(cluster)[0], "ready");
    await end();
    assert.deepEqual(places(cluster, "next"), [mount === NFS ? "n2" : "n1", ...others]);
  });
}

const bind = (source: string): Mount => ({ ...BIND, source });
const ON_N1 = { placement: { constraints: ["node.id==n1"] } };

for (const [what, written, mount, waits] of [
  ["a trailing slash", "/srv/db", bind("/srv/db/"), true],
  ["dots and double slashes", "//srv/./db", bind("/srv/logs/../db"), true],
  ["/var/run for /run", "/run/app", bind("/var/run/app"), true],
  ["another directory", "/srv/db", bind("/srv/db2"), false],
  ["a read-only mount", "/srv/db", { ...bind("/srv/db"), readOnly: true }, false],
  ["the host's time zone", "/etc/localtime", bind("/etc/localtime"), false],
] as const) {
  test(`a service that returns with ${what} ${waits ? "waits" : "does not wait"} for a stopping writer`, async () => {
    await using cluster = await database({}, [bind(written)]);
    stopSlowly(cluster, "db");
    await remove(cluster, "db");
    const containerSpec = { image: "v1", mounts: [mount] };
    const task = { containerSpec, ...ON_N1 };
    await cluster.createService({ id: "next", spec: { name: "db" }, task });
    assert.equal(cluster.spread("next"), waits ? "" : "n1:1");
  });
}

for (const [what, spec] of Object.entries({ service: {}, job: JOB })) {
  test(`a new ${what} does not wait for another program that stops on its volume`, async () => {
    await using cluster = await database();
    stopSlowly(cluster, "db");
    await remove(cluster, "db");
    await deploy(cluster, "next", spec);
    assert.equal(cluster.spread("next"), "n1:1");
  });
}

test("a renamed database with another variable waits for its stopping task on NFS", async () => {
  await using cluster = await database({}, [NFS]);
  cluster.declaredMounts.set("v1", [NFS.target]);
  await scale(cluster, "db", 0);
  await scale(cluster, "db", 1);
  const end = stopSlowly(cluster, "db");
  await remove(cluster, "db");
  await deploy(cluster, "next", {}, [NFS]);
  assert.equal(cluster.spread("next"), "");
  await end();
  assert.equal(cluster.running("next").length, 1);
});

test("a task that never stops delays the next one for its stop time and a minute", async () => {
  await using cluster = await database();
  stopSlowly(cluster, "db");
  await remove(cluster, "db");
  await deploy(cluster, "next", { name: "db" });
  await cluster.advance(79_999);
  assert.equal(cluster.spread("next"), "");
  await cluster.advance(1);
  assert.equal(cluster.spread("next"), "n1:1");
});

test("a prepared service that is released waits for the writer that it replaces", async () => {
  await using cluster = await database();
  const spec = { name: "next", labels: { "weft.hold": "prepared" } };
  const task = cluster.running("db")[0]?.spec ?? assert.fail();
  await cluster.createService({ id: "next", spec, task });
  await cluster.advance(DAY_MS);
  const end = stopSlowly(cluster, "db");
  await remove(cluster, "db");
  await cluster.updateService("next", (spec) => ({ ...spec, labels: {} }));
  await cluster.settle();
  assert.equal(cluster.spread("next"), "");
  await end();
  assert.equal(cluster.spread("next"), "n1:1");
});

test("a new task waits for the port of a task that stops slowly beside its volume", async () => {
  await using cluster = await database(HOST_PORT);
  const end = stopSlowly(cluster, "db");
  await update(cluster, "db");
  await cluster.advance(2 * WAIT_MS);
  await end();
  assert.deepEqual(places(cluster, "db"), ["n1"]);
});

test("a stopping reader, and a writer of another volume, delay no task", async () => {
  await using cluster = await database({}, [READ_ONLY, { ...DATA, source: "logs", target: "/l" }]);
  stopSlowly(cluster, "db");
  await remove(cluster, "db");
  await listVolumes(cluster, { n1: ["data"] });
  await deploy(cluster, "next", { name: "db" });
  assert.equal(cluster.spread("next"), "n1:1");
});

test("a service that shares a volume by design is updated while the other one stops", async () => {
  await using cluster = await database();
  await deploy(cluster, "worker");
  stopSlowly(cluster, "worker");
  await update(cluster, "worker");
  await update(cluster, "db");
  assert.equal(cluster.running("db")[0]?.spec.containerSpec.image, "v2");
});

test("a second failover waits for the first replacement, which is still stopping", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  const end = stopSlowly(cluster, "db");
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  assert.deepEqual(places(cluster, "db"), []);
  await end();
  assert.deepEqual(places(cluster, "db"), ["n2"]);
});

test("a replacement that has waited for a returning node does not start beside the old task", async () => {
  await using cluster = await database({ labels: STAY });
  const end = stopSlowly(cluster, "db");
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  await cluster.changeNode("n1", { state: "ready", availability: "drain" });
  await cluster.changeNode("n1", { availability: "active" });
  assert.deepEqual(statesOf(cluster), ["ready", "running"]);
  await end();
  assert.deepEqual([statesOf(cluster), places(cluster, "db")], [["running"], ["n1"]]);
});
