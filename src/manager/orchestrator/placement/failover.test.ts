/** Tasks with data, whose node goes away. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, ServiceSpec, Task } from "../../../shared/cluster/objects.ts";
import { STATUS_MESSAGES } from "../../../shared/cluster/stored-texts.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { SimulatedCluster } from "../testing/simulated-cluster.ts";
import { leavingCluster } from "../testing/volume-clusters.ts";

const WAIT_MS = 30_000;
const DAY_MS = 86_400_000;
const VOLUME: Mount = { type: "volume", source: "data", target: "/data" };
const after = (value: string) => ({ "weft.failover.after": value });

/** The service `db` runs on n1. Other tasks are there too, so the scheduler prefers n2. */
async function database(
  spec: Partial<ServiceSpec> = {},
  mounts: readonly Mount[] = [VOLUME],
): Promise<SimulatedCluster> {
  const cluster = await leavingCluster(["n1", "n2"]);
  await cluster.changeNode("n2", { availability: "pause" });
  await cluster.createService({ id: "db", spec, task: { containerSpec: { image: "v1", mounts } } });
  const placement = { constraints: ["node.id==n1"] };
  await cluster.createService({ id: "load", replicas: 3, task: { placement } });
  await cluster.changeNode("n2", { availability: "active" });
  assert.equal(cluster.spread("db"), "n1:1");
  return cluster;
}

const tasksOf = (cluster: SimulatedCluster) => cluster.store.view().tasksOfService("db");
const only = (cluster: SimulatedCluster) => cluster.running("db")[0] as Task;

async function change(cluster: SimulatedCluster, to: (spec: ServiceSpec) => Partial<ServiceSpec>) {
  await cluster.updateService("db", (spec) => ({ ...spec, ...to(spec) }));
  await cluster.settle();
}

const update = (cluster: SimulatedCluster) =>
  change(cluster, ({ taskTemplate }) => ({
    taskTemplate: {
      ...taskTemplate,
      containerSpec: { ...taskTemplate.containerSpec, image: "v2" },
    },
  }));
const scale = (cluster: SimulatedCluster, replicas: number) =>
  change(cluster, () => ({ mode: { replicated: { replicas } } }));

/** The service runs on n2 after this time, and no sooner. */
async function assertMovesAfter(cluster: SimulatedCluster, ms: number): Promise<void> {
  await cluster.advance(ms - 1);
  assert.equal(cluster.spread("db"), "");
  await cluster.advance(1);
  assert.equal(cluster.spread("db"), "n2:1");
}

for (const [what, mount, waits] of [
  ["a named volume", VOLUME, true],
  ["an anonymous volume", { type: "volume", target: "/data" }, true],
  ["a bind mount", { type: "bind", source: "/srv", target: "/data" }, true],
  ["a read-only volume", { ...VOLUME, readOnly: true }, false],
  ["a tmpfs", { type: "tmpfs", target: "/data" }, false],
  ["a socket", { type: "bind", source: "/var/run/docker.sock", target: "/api" }, false],
  ["a socket with a slash", { type: "bind", source: "/run/a.sock/", target: "/api" }, false],
  ["the host's time zone", { type: "bind", source: "/etc//localtime", target: "/tz" }, false],
  ["the host's sockets", { type: "bind", source: "/var/run", target: "/var/run" }, false],
  ["the kernel's files", { type: "bind", source: "/sys/fs/cgroup", target: "/cgroup" }, false],
  ["a directory beside them", { type: "bind", source: "/system", target: "/data" }, true],
  ["a disk below /run", { type: "bind", source: "/run/media/disk", target: "/data" }, true],
] as const) {
  test(`a task with ${what} is replaced ${waits ? "30 s after" : "when"} its node is down`, async () => {
    await using cluster = await database({}, [mount]);
    await cluster.changeNode("n1", { state: "down" });
    if (waits) await assertMovesAfter(cluster, WAIT_MS);
    assert.equal(cluster.spread("db"), "n2:1");
  });
}

test("each absence has the whole wait, and a short one changes nothing", async () => {
  await using cluster = await database();
  const { id } = only(cluster);
  for (let absence = 0; absence < 3; absence++) {
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(WAIT_MS - 1);
    await cluster.changeNode("n1", { state: "ready" });
  }
  assert.deepEqual([only(cluster).id, tasksOf(cluster).length], [id, 1]);
});

for (const [what, state, spread] of [
  ["a running task waits", "running", ""],
  ["a failed task does not wait", "failed", "n2:1"],
] as const) {
  test(`${what} for a node that is only suspected`, async () => {
    await using cluster = await database({}, []);
    const task = only(cluster);
    await cluster.store.update((tx) => {
      const node = tx.get("node", "n1") ?? assert.fail();
      const message = STATUS_MESSAGES.silentHost;
      tx.put("node", { ...node, status: { ...node.status, state: "unknown", message } });
      tx.put("task", { ...task, status: { ...task.status, state } });
    });
    await cluster.advance(10_000);
    assert.equal(cluster.spread("db"), spread);
  });
}

test("the next leader waits the whole time again, whatever its clock shows", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS - 1);
  const now = cluster.clock.now.bind(cluster.clock);
  cluster.clock.now = () => now() + DAY_MS;
  await cluster.restart();
  await assertMovesAfter(cluster, WAIT_MS);
});

test("the label sets the wait of any service, also while its node is away", async () => {
  await using cluster = await database({ labels: after("10s") }, []);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(9_000);
  await change(cluster, () => ({ labels: after("1m") }));
  await assertMovesAfter(cluster, 51_000);
});

for (const [how, declare] of Object.entries<(cluster: SimulatedCluster) => Promise<unknown>>({
  "the node is drained": (cluster) => cluster.changeNode("n1", { availability: "drain" }),
  "the node is removed": (cluster) => cluster.store.update((tx) => tx.delete("node", "n1")),
  "the label is changed": (cluster) => change(cluster, () => ({ labels: after("0") })),
})) {
  test(`with "never", a task waits until ${how}`, async () => {
    await using cluster = await database({ labels: after("never") });
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(DAY_MS);
    assert.equal(tasksOf(cluster).length, 1);
    await declare(cluster);
    await cluster.settle();
    assert.equal(cluster.spread("db"), "n2:1");
  });
}

test("a task that was given up by a drain does not delay later updates", async () => {
  await using cluster = await database({ labels: after("never") });
  await cluster.changeNode("n1", { state: "down" });
  await cluster.changeNode("n1", { availability: "drain" });
  await cluster.changeNode("n1", { availability: "active" });
  await update(cluster);
  assert.equal(only(cluster).spec.containerSpec.image, "v2");
});

const START_FIRST = { updateConfig: { parallelism: 1, order: "start-first" } } as const;

for (const [what, act] of Object.entries<(cluster: SimulatedCluster) => Promise<unknown>>({
  "an update": update,
  "an update with start-first": async (cluster) => {
    await change(cluster, () => START_FIRST);
    await update(cluster);
  },
  "a rollback": async (cluster) => {
    await update(cluster);
    await cluster.rollBack("db");
  },
  "scaling to 0 and back": async (cluster) => {
    await scale(cluster, 0);
    await scale(cluster, 1);
  },
})) {
  test(`${what} does not shorten the wait`, async () => {
    await using cluster = await database();
    await cluster.changeNode("n1", { state: "down" });
    await act(cluster);
    await assertMovesAfter(cluster, WAIT_MS);
  });

  test(`${what} during the wait leaves the service with its data`, async () => {
    await using cluster = await database();
    await cluster.changeNode("n1", { state: "down" });
    await act(cluster);
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.advance(DAY_MS);
    assert.equal(cluster.spread("db"), "n1:1");
    const wanted = cluster.store.view().get("service", "db")?.spec.taskTemplate;
    assert.deepEqual(only(cluster).spec, wanted);
  });
}

for (const phase of ["pulls its image", "waits for the old task to stop"]) {
  test(`a replacement that ${phase} does not start when the old task's node goes away`, async () => {
    await using cluster = await database();
    if (phase === "pulls its image") cluster.pulled.add("v2");
    else cluster.slow.add("n1");
    await update(cluster);
    await cluster.changeNode("n1", { state: "down" });
    cluster.pulled.clear();
    await assertMovesAfter(cluster, WAIT_MS);
  });
}

test("a job with data is repeated elsewhere only after the wait", async () => {
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  await using cluster = await database({ mode });
  await cluster.changeNode("n1", { state: "down" });
  await assertMovesAfter(cluster, WAIT_MS);
});

/** The host ends its task as it shuts down, and then goes away. */
async function shutDown(cluster: SimulatedCluster): Promise<void> {
  cluster.slow.add("n1");
  await cluster.endTask(only(cluster).id, "failed", { interrupted: true });
  await cluster.changeNode("n1", { state: "down" });
  cluster.slow.clear();
}

test("a host that shuts down is waited for", async () => {
  await using cluster = await database();
  await shutDown(cluster);
  await assertMovesAfter(cluster, WAIT_MS);
});

for (const awayMs of [WAIT_MS - 1, DAY_MS]) {
  test(`a host that was shut down for ${awayMs} ms gets its task back`, async () => {
    await using cluster = await database();
    await shutDown(cluster);
    await cluster.advance(awayMs);
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.advance(DAY_MS);
    assert.equal(cluster.spread("db"), "n1:1");
  });

  test(`a host that was without power for ${awayMs} ms gets its task back`, async () => {
    await using cluster = await database();
    const { id } = only(cluster);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(awayMs);
    await cluster.changeNode("n1", { state: "ready" });
    await cluster.endTask(id, "failed");
    assert.equal(cluster.spread("db"), "n1:1");
  });
}

test("a task that ended with a host whose absence no manager saw starts there again", async () => {
  await using cluster = await database();
  await cluster.endTask(only(cluster).id, "failed");
  await cluster.advance(5_000);
  assert.equal(cluster.spread("db"), "n1:1");
});

test("a successor that its node refuses moves after the wait", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { availability: "pause" });
  await cluster.endTask(only(cluster).id, "failed", { interrupted: true });
  await assertMovesAfter(cluster, WAIT_MS);
});

for (const fate of ["starting", "running"] as const) {
  test(`a node that returns with the data keeps its task, and the ${fate} replacement stops`, async () => {
    await using cluster = await database();
    const { id } = only(cluster);
    cluster.fates.set("v1", fate);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(WAIT_MS);
    await cluster.restart();
    await cluster.changeNode("n1", { state: "ready" });
    const left = tasksOf(cluster).filter((task) => !hasEnded(task));
    assert.deepEqual([tasksOf(cluster).length, left.map((task) => task.id)], [2, [id]]);
  });
}

test("the service returns to its data although it was updated elsewhere meanwhile", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  await update(cluster);
  assert.equal(only(cluster).spec.containerSpec.image, "v2");
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(DAY_MS);
  assert.deepEqual([cluster.spread("db"), only(cluster).spec.containerSpec.image], ["n1:1", "v2"]);
});

const BIND: Mount = { type: "bind", source: "/mnt/share/db", target: "/data" };

for (const [what, labels, mounts, spread] of [
  ["a bind mount stays on", {}, [BIND], ""],
  ["a bind mount as a cache leaves", after("0"), [BIND], "n2:1"],
  ["a local volume stays on", {}, [BIND, VOLUME], ""],
  ['a bind mount and "never" stays on', after("never"), [BIND], ""],
] as const) {
  test(`a task with ${what} a node that rejects it`, async () => {
    await using cluster = await database({ labels }, mounts);
    cluster.rejecting.add("n1");
    await cluster.endTask(only(cluster).id, "failed");
    await cluster.advance(5_000);
    await cluster.advance(5_000);
    assert.equal(cluster.spread("db"), spread);
  });
}

/** Replaces the task of n1 on n2, and lets n1 boot. Returns the replacement. */
async function bootAfterFailover(
  cluster: SimulatedCluster,
  end: "crash" | "shutdown",
  beforeBoot: () => void,
): Promise<Task> {
  const { id } = only(cluster);
  if (end === "shutdown") await shutDown(cluster);
  else await cluster.changeNode("n1", { state: "down" });
  await assertMovesAfter(cluster, WAIT_MS);
  const replacement = only(cluster);
  beforeBoot();
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.endTask(id, "failed");
  return replacement;
}

const unended = (cluster: SimulatedCluster) => tasksOf(cluster).filter((task) => !hasEnded(task));

for (const end of ["crash", "shutdown"] as const) {
  test(`a host that lacks a bind mount after a ${end} leaves the replacement running`, async () => {
    await using cluster = await database({}, [BIND]);
    const replacement = await bootAfterFailover(cluster, end, () => cluster.rejecting.add("n1"));
    await cluster.advance(DAY_MS);
    assert.deepEqual(unended(cluster), [replacement]);
  });

  test(`after a ${end}, a task with a bind mount is prepared, and starts when its replacement has ended`, async () => {
    await using cluster = await database({}, [BIND]);
    const replacement = await bootAfterFailover(cluster, end, () => cluster.pulled.add("v1"));
    await cluster.restart();
    await cluster.advance(DAY_MS);
    assert.deepEqual(cluster.running("db"), [replacement]);
    cluster.slow.add("n2");
    cluster.pulled.clear();
    await cluster.settle();
    assert.equal(cluster.spread("db"), "");
    cluster.slow.clear();
    await cluster.settle();
    assert.deepEqual([cluster.spread("db"), unended(cluster).length], ["n1:1", 1]);
  });
}

test("a task with a bind mount that has outlived a partition takes its slot back", async () => {
  await using cluster = await database({}, [BIND]);
  const { id } = only(cluster);
  await cluster.changeNode("n1", { state: "down" });
  await assertMovesAfter(cluster, WAIT_MS);
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(5_000);
  assert.deepEqual(
    unended(cluster).map((task) => task.id),
    [id],
  );
});

const NFS = { driverConfig: { options: { type: "nfs", o: "addr=10.0.0.9", device: ":/db" } } };

for (const [what, mount, isDrained] of [
  ["the old node was drained meanwhile", VOLUME, true],
  ["the volume is on NFS", { ...VOLUME, volumeOptions: NFS }, false],
  ["a plugin has the volume", { ...VOLUME, volumeOptions: { driverConfig: { name: "s" } } }, false],
] as const) {
  test(`the replacement stays if ${what}`, async () => {
    await using cluster = await database({}, [mount]);
    await cluster.changeNode("n1", { state: "down" });
    await cluster.advance(WAIT_MS);
    if (isDrained) await cluster.changeNode("n1", { availability: "drain" });
    await cluster.changeNode("n1", { state: "ready", availability: "active" });
    assert.equal(cluster.spread("db"), "n2:1");
  });
}

/** The daemon of n1 has been away for long, and its host answers. */
async function unattend(cluster: SimulatedCluster, lostTasks: readonly string[] = []) {
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n1");
    assert.ok(node);
    tx.put("node", { ...node, status: { ...node.status, state: "unknown", lostTasks } });
  });
  await cluster.settle();
}

const updateOf = (cluster: SimulatedCluster) =>
  cluster.store.view().get("service", "db")?.updateStatus;

test("a node without its daemon keeps its tasks until they do not answer, and gets no new ones", async () => {
  await using cluster = await database();
  await unattend(cluster);
  await cluster.createService({ id: "new", replicas: 9 });
  await cluster.advance(DAY_MS);
  assert.deepEqual([cluster.spread("db"), cluster.spread("new")], ["n1:1", "n2:9"]);
  await unattend(cluster, [only(cluster).id]);
  await assertMovesAfter(cluster, WAIT_MS);
});

test("a task that a node without its daemon has not started moves", async () => {
  await using cluster = await leavingCluster(["n1", "n2"]);
  cluster.slow.add("n1");
  await cluster.createService({ id: "db", replicas: 2 });
  await unattend(cluster);
  assert.equal(cluster.spread("db"), "n2:2");
});

test("a daemon that stops after its Engine does not revive its tasks", async () => {
  await using cluster = await database();
  await cluster.store.update((tx) => {
    const node = tx.get("node", "n1");
    assert.ok(node?.description);
    const description = { ...node.description, runtimeProblem: "away" };
    const status = { ...node.status, state: "down", message: "away" } as const;
    tx.put("node", { ...node, description, status });
  });
  await assertMovesAfter(cluster, WAIT_MS);
  await cluster.changeNode("n1", { state: "unknown" });
  assert.equal(cluster.spread("db"), "n2:1");
});

test("an update replaces tasks without data on a node without its daemon", async () => {
  await using cluster = await database({}, []);
  await unattend(cluster);
  await update(cluster);
  await cluster.advance(5_000);
  assert.deepEqual([cluster.spread("db"), updateOf(cluster)?.state], ["n2:1", "completed"]);
});

test("an update of a global service passes a node whose daemon goes away meanwhile", async () => {
  await using cluster = await leavingCluster(["n1", "n2"]);
  await cluster.createService({ id: "db", global: true, task: { containerSpec: { image: "v1" } } });
  const images = () => cluster.running("db").map(({ spec }) => spec.containerSpec.image);
  await cluster.changeNode("n1", { state: "unknown" });
  await update(cluster);
  await unattend(cluster);
  await cluster.advance(5_000);
  assert.deepEqual([images(), updateOf(cluster)?.state], [["v1", "v2"], "completed"]);
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(5_000);
  assert.deepEqual(images(), ["v2", "v2"]);
});

for (const when of ["before", "during"]) {
  test(`an update pauses if the daemon of a task with data goes away ${when} it`, async () => {
    await using cluster = await database();
    cluster.slow.add("n1");
    if (when === "during") await update(cluster);
    await unattend(cluster);
    if (when === "before") await update(cluster);
    await cluster.advance(59_999);
    assert.equal(updateOf(cluster)?.state, "updating");
    await cluster.advance(DAY_MS);
    assert.match(updateOf(cluster)?.message ?? "", /^update paused: node n1 cannot stop task/);
    assert.equal(tasksOf(cluster).filter(({ status }) => status.state === "running").length, 1);
    cluster.slow.clear();
    await cluster.changeNode("n1", { state: "ready" });
    await change(cluster, () => ({}));
    assert.equal(only(cluster).spec.containerSpec.image, "v2");
  });
}

test("a drain of a node without its daemon ends", async () => {
  await using cluster = await database();
  await unattend(cluster);
  await cluster.changeNode("n1", { availability: "drain" });
  await assertMovesAfter(cluster, 80_000);
});

test("a constraint that excludes the returned node moves its task, with one replacement", async () => {
  await using cluster = await database();
  await cluster.changeNode("n1", { state: "down" });
  await cluster.changeNode("n1", { state: "ready" });
  const made = new Set<string>();
  cluster.store.subscribe(() => {
    for (const { id } of tasksOf(cluster)) made.add(id);
    // An endless replacement would never let the cluster settle.
    if (made.size === 10) void cluster.store.update((tx) => tx.delete("service", "db"));
  });
  const placement = { constraints: ["node.id!=n1"] };
  await change(cluster, ({ taskTemplate }) => ({ taskTemplate: { ...taskTemplate, placement } }));
  await cluster.advance(WAIT_MS);
  assert.equal(made.size, 2);
  assert.equal(cluster.spread("db"), "n2:1");
});

test("a task waits no longer for a node that leaves while its Engine is away", async () => {
  await using cluster = await database({ labels: after("never") });
  for (const message of ["no Engine", STATUS_MESSAGES.left]) {
    assert.notEqual(cluster.spread("db"), "n2:1");
    await cluster.store.update((tx) => {
      const { description, status, ...node } = tx.get("node", "n1") ?? assert.fail("no node");
      assert.ok(description !== undefined);
      tx.put("node", {
        ...node,
        description: { ...description, runtimeProblem: "no Engine" },
        status: { ...status, state: "down", message },
      });
    });
    await cluster.advance(DAY_MS);
  }
  assert.equal(cluster.spread("db"), "n2:1");
});

test("a database that was bound to its dead node runs once when its constraint is removed", async () => {
  await using cluster = await database();
  const constrain = (constraints: readonly string[]) =>
    change(cluster, ({ taskTemplate }) => ({
      taskTemplate: { ...taskTemplate, placement: { constraints } },
    }));
  await constrain(["node.id==n1"]);
  await update(cluster);
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(WAIT_MS);
  await constrain([]);
  await cluster.advance(WAIT_MS);
  assert.equal(cluster.spread("db"), "n2:1");
  await cluster.changeNode("n1", { state: "ready" });
  await cluster.advance(WAIT_MS);
  assert.equal(cluster.spread("db"), "n1:1");
});
