import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type ContainerSpec,
  isTerminal,
  type Mount,
  type ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import { diagnoser } from "../../causes/diagnosis.ts";
import type { SimulatedCluster } from "../testing/simulated-cluster.ts";
import {
  DATA,
  READ_ONLY,
  remove,
  removeNode,
  scale,
  stayingCluster,
  update,
} from "../testing/volume-clusters.ts";
import { isDatabase } from "./databases.ts";

const NFS: Mount = {
  ...DATA,
  volumeOptions: { driverConfig: { options: { type: "nfs", o: "addr=10.0.0.5", device: ":/" } } },
};
const BIND: Mount = { type: "bind", source: "/srv/db", target: "/data" };
const OF_SLOT = { source: "data-{{.Task.Slot}}" };
const ORDER = { parallelism: 1, order: "start-first" } as const;
const START_FIRST = { updateConfig: ORDER, rollbackConfig: ORDER };
const CRON = { command: ["/cron.sh"] };
const HOUR_MS = 3_600_000;

const replicas = (count: number) => ({ mode: { replicated: { replicas: count } } });

async function create(
  cluster: SimulatedCluster,
  id: string,
  mount: Mount,
  spec: Partial<ServiceSpec> = {},
  container: Partial<ContainerSpec> = {},
) {
  const task = { containerSpec: { image: "v1", mounts: [mount], ...container } };
  const isJob = spec.mode?.replicatedJob !== undefined;
  const ofJob = isJob && { jobStatus: { jobIteration: 0, lastExecution: "" } };
  await cluster.createService({ id, spec: { name: id, ...spec }, task, ...ofJob });
  await cluster.advance(1_000);
}

/** The service `db`, whose images declare /data. `most` counts a slot's tasks that could write at once. */
async function deployed(mount: Mount, spec: Partial<ServiceSpec> = {}, nodes = ["n1", "n2"]) {
  const cluster = await stayingCluster(nodes);
  for (const image of ["v1", "v2"]) cluster.declaredMounts.set(image, ["/data"]);
  let most = 0;
  cluster.store.subscribe(() => {
    const snapshot = cluster.store.view();
    const writing = snapshot
      .list("task")
      .filter(({ serviceID, nodeID = "" }) => serviceID !== "cron" && snapshot.get("node", nodeID))
      .filter(({ status, desiredState }) =>
        desiredState === "running" ? !isTerminal(status.state) : status.state === "running",
      );
    for (const tasks of Map.groupBy(writing, ({ slot }) => slot).values())
      most = Math.max(most, tasks.length);
  });
  await create(cluster, "db", mount, spec);
  return Object.assign(cluster, { most: () => most });
}

function serviceOf({ store }: SimulatedCluster, id: string) {
  return store.view().get("service", id) ?? assert.fail(`no service ${id}`);
}

const isOne = (cluster: SimulatedCluster) =>
  isDatabase(cluster.store.view(), serviceOf(cluster, "db"));

const imagesOf = (cluster: SimulatedCluster) =>
  String(cluster.running("db").map(({ spec }) => spec.containerSpec.image));

function causesOf(cluster: SimulatedCluster, id: string): string {
  const { causes, condition } = diagnoser(cluster.store.view(), 0)(serviceOf(cluster, id));
  return `${condition}: ${causes.map(({ problem, fix }) => `${problem}. ${fix}`).join(" | ")}`;
}

async function silence(cluster: SimulatedCluster) {
  await cluster.changeNode("n1", { state: "down" });
  await cluster.advance(HOUR_MS);
}

const KINDS: readonly (readonly [string, Mount, Partial<ServiceSpec>, isDatabase: boolean])[] = [
  ["a named volume", DATA, {}, true],
  ["a bind mount", BIND, {}, true],
  ["NFS", NFS, {}, true],
  ["a copy on each node", DATA, replicas(2), true],
  ["a volume for each slot", { ...DATA, ...OF_SLOT }, replicas(3), true],
  ["a directory on NFS for each slot", { ...NFS, ...OF_SLOT }, replicas(3), true],
  ["replicas on one volume", DATA, replicas(3), false],
  ["replicas in one directory on NFS", NFS, replicas(2), false],
  ["another path", { ...DATA, target: "/uploads" }, {}, false],
  ["a read-only mount", READ_ONLY, {}, false],
  ["a volume for each task", { ...DATA, source: "{{.Task.ID}}" }, {}, false],
  ["a cache", DATA, { labels: { "weft.failover.after": "0" } }, false],
];

for (const [kind, mount, spec, expected] of KINDS) {
  test(`with ${kind}, start-first runs ${expected ? "one task" : "two tasks"} in a slot`, async () => {
    await using cluster = await deployed(mount, { ...START_FIRST, ...spec });
    assert.equal(isOne(cluster), expected);
    await update(cluster, "db");
    for (let turn = 0; turn < 4; turn++) await cluster.advance(10_000);
    assert.match(imagesOf(cluster), /^v2(,v2)*$/);
    await cluster.rollBack("db");
    for (let turn = 0; turn < 4; turn++) await cluster.advance(10_000);
    assert.match(imagesOf(cluster), /^v1(,v1)*$/);
    assert.equal(cluster.most(), expected ? 1 : 2);
  });
}

test("a database stays one without tasks, and is none after an image without the VOLUME", async () => {
  await using cluster = await deployed(DATA, START_FIRST);
  await scale(cluster, "db", 0);
  assert.deepEqual(cluster.store.view().tasksOfService("db"), []);
  await cluster.restart();
  assert.equal(isOne(cluster), true);
  await scale(cluster, "db", 1);
  cluster.declaredMounts.delete("v2");
  await update(cluster, "db");
  assert.deepEqual([imagesOf(cluster), isOne(cluster)], ["v2", false]);
  await cluster.rollBack("db");
  await cluster.advance(10_000);
  assert.deepEqual([imagesOf(cluster), isOne(cluster), cluster.most()], ["v1", true, 1]);
});

for (const known of ["before the update", "from the canary's image"]) {
  test(`a database gets no canary if it is known ${known}`, async () => {
    const labels = { "weft.update.canary": "10%" };
    await using cluster = await deployed(DATA, { ...START_FIRST, labels, ...replicas(0) });
    if (known !== "before the update") cluster.declaredMounts.delete("v1");
    await scale(cluster, "db", 1);
    await update(cluster, "db");
    await cluster.advance(10_000);
    assert.deepEqual([imagesOf(cluster), cluster.most()], ["v2", 1]);
    assert.equal(serviceOf(cluster, "db").updateStatus?.state, "completed");
  });
}

for (const [kind, mount] of Object.entries({ "a volume": DATA, NFS })) {
  test(`a task on ${kind} that does not end keeps its successor waiting`, async () => {
    await using cluster = await deployed(mount, {}, ["n1"]);
    const [old] = cluster.running("db");
    cluster.requested = ({ id, desiredState }) => (id === old?.id ? "running" : desiredState);
    await update(cluster, "db");
    await cluster.advance(HOUR_MS);
    assert.equal(imagesOf(cluster), "");
    await cluster.endTask(old?.id ?? "", "shutdown");
    assert.deepEqual([imagesOf(cluster), cluster.most()], ["v2", 1]);
  });
}

test("a database on NFS follows a drain after its task has ended", async () => {
  await using cluster = await deployed(NFS, START_FIRST);
  await cluster.changeNode("n1", { availability: "drain" });
  assert.deepEqual([cluster.spread("db"), cluster.most()], ["n2:1", 1]);
});

const MEANWHILE: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<unknown>>> = {
  nothing: async () => {},
  "a new leader": (cluster) => cluster.restart(),
  "a drain": (cluster) => cluster.changeNode("n1", { availability: "drain" }),
  "an update": (cluster) => update(cluster, "db"),
  async "scaling to 0 and back"(cluster) {
    await scale(cluster, "db", 0);
    await scale(cluster, "db", 1);
  },
  async "a removal and a new deploy"(cluster) {
    await remove(cluster, "db");
    await create(cluster, "db2", NFS, { name: "db" });
  },
};

const EXITS: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<unknown>>> = {
  returns: (cluster) => cluster.changeNode("n1", { state: "ready" }),
  "is removed": (cluster) => removeNode(cluster, "n1"),
};

for (const [event, happen] of Object.entries(MEANWHILE)) {
  for (const [exit, end] of Object.entries(EXITS)) {
    test(`a database on NFS waits over ${event}, until its silent node ${exit}`, async () => {
      await using cluster = await deployed(NFS, START_FIRST);
      await silence(cluster);
      await happen(cluster);
      await cluster.advance(HOUR_MS);
      const id = cluster.store.view().list("service")[0]?.id ?? assert.fail();
      assert.equal(cluster.spread(id), "");
      assert.match(causesOf(cluster, id), /^failing: .*waits for n1.*'docker node rm --force n1'/);
      await end(cluster);
      await cluster.advance(60_000);
      assert.deepEqual([cluster.running(id).length, cluster.most()], [1, 1]);
    });
  }
}

test("a database in a bind mount waits if its node has found a shared file system there", async () => {
  await using cluster = await deployed(BIND);
  await cluster.store.update((tx) => {
    for (const node of tx.list("node")) {
      const description = { ...(node.description ?? assert.fail()), sharedVolumes: ["/srv/db"] };
      tx.put("node", { ...node, description });
    }
  });
  await silence(cluster);
  assert.equal(cluster.spread("db"), "");
  await removeNode(cluster, "n1");
  assert.equal(cluster.spread("db"), "n2:1");
});

test("weft.failover.after lets another node take over, also if it is set during the wait", async () => {
  await using cluster = await deployed(NFS);
  await silence(cluster);
  const labels = { "weft.failover.after": "30s" };
  await cluster.updateService("db", (spec) => ({ ...spec, labels }));
  await cluster.advance(30_000);
  assert.equal(cluster.spread("db"), "n2:1");
});

test("a database on NFS moves if its node has reported the task's end", async () => {
  await using cluster = await deployed(NFS);
  await cluster.endTask(cluster.running("db")[0]?.id ?? "", "failed");
  await silence(cluster);
  assert.deepEqual([cluster.spread("db"), cluster.most()], ["n2:1", 1]);
});

test("replicas in one directory on NFS leave a silent node", async () => {
  await using cluster = await deployed(NFS, replicas(2));
  await silence(cluster);
  assert.equal(cluster.spread("db"), "n2:2");
});

for (const start of ["later", "together"]) {
  test(`an app on NFS fails over if its cron service starts ${start}`, async () => {
    await using cluster = await deployed(NFS, replicas(start === "later" ? 1 : 0));
    cluster.pulled.add("v1");
    await create(cluster, "cron", NFS, {}, CRON);
    await scale(cluster, "db", 1);
    cluster.pulled.clear();
    await cluster.settle();
    assert.deepEqual([cluster.running("cron").length, isOne(cluster)], [1, false]);
    await silence(cluster);
    assert.deepEqual([cluster.spread("db"), cluster.spread("cron")], ["n2:1", "n2:1"]);
    await remove(cluster, "cron");
    assert.equal(serviceOf(cluster, "db").isDatabase, true);
  });
}

test("a backup job on its volume leaves a database protected", async () => {
  await using cluster = await deployed(DATA);
  const mode = { replicatedJob: { maxConcurrent: 1, totalCompletions: 1 } };
  await create(cluster, "cron", DATA, { mode }, CRON);
  assert.deepEqual([cluster.running("cron").length, isOne(cluster)], [1, true]);
});

test("a twin on NFS waits on another node, and leaves the database protected", async () => {
  await using cluster = await deployed(NFS);
  await create(cluster, "renamed", NFS, {}, { image: "v2" });
  assert.equal(cluster.store.view().tasksOfService("renamed").find(isWanted)?.nodeID, "n2");
  assert.match(causesOf(cluster, "renamed"), /^failing: .*service db runs the same program/);
  await silence(cluster);
  await remove(cluster, "db");
  assert.equal(cluster.spread("renamed"), "");
  await cluster.changeNode("n1", { state: "ready" });
  assert.deepEqual([cluster.spread("renamed"), cluster.most()], ["n2:1", 1]);
});

test("a global database on NFS ends before it starts on the node with its new label", async () => {
  await using cluster = await deployed(NFS, { mode: { global: {} } }, []);
  await cluster.updateService("db", (spec) => ({
    ...spec,
    taskTemplate: { ...spec.taskTemplate, placement: { constraints: ["node.labels.db==yes"] } },
  }));
  const labelOn = (id: string) =>
    cluster.store.update((tx) => {
      for (const each of ["n1", "n2"]) {
        const node = tx.get("node", each) ?? makeNode({ id: each, hostname: each });
        tx.put("node", {
          ...node,
          spec: { ...node.spec, labels: each === id ? { db: "yes" } : {} },
        });
      }
    });
  for (const id of ["n1", "n2"]) {
    await labelOn(id);
    await cluster.settle();
    assert.deepEqual([cluster.spread("db"), cluster.most()], [`${id}:1`, 1]);
  }
});
