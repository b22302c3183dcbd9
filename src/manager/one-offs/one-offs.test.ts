import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import type { ServiceSpec, Task } from "../../shared/cluster/objects.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { forgetCopies } from "../local-volumes/volume-choices.ts";
import {
  claims,
  database,
  deploy,
  STAY,
  scale,
  stayingCluster,
} from "../orchestrator/testing/volume-clusters.ts";
import { LEASE_MS, OneOffs } from "./one-offs.ts";
import { planOneOff } from "./plan-one-off.ts";

const REQUEST = { service: "db", command: ["sh"] };
const NEVER = new AbortController().signal;

/** `db` runs on n1, which is the fuller node. */
async function setUp(spec: Partial<ServiceSpec> = {}, mounts?: []) {
  const cluster = await database({ labels: STAY, ...spec }, mounts);
  const lead = () => {
    const leader = new OneOffs({ store: cluster.store, clock: cluster.clock, log: silentLogger });
    leader.start();
    return leader;
  };
  const oneOffs = lead();
  return {
    cluster,
    oneOffs,
    lead,
    async started(request = REQUEST) {
      const { id } = await oneOffs.create(request);
      await cluster.settle();
      assert.deepEqual(await oneOffs.stateOf(id, "", NEVER), { kind: "prepared" });
      await oneOffs.begin(id);
      return (await cluster.settle()).get("task", id) ?? assert.fail();
    },
    exists: async (id: string) => (await cluster.settle()).get("task", id) !== undefined,
    async [Symbol.asyncDispose]() {
      await oneOffs.stop();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

test("a one-off runs with the data, without ports, and changes nothing for its service", async () => {
  const ports = [
    { targetPort: 1, publishedPort: 1, protocol: "tcp", publishMode: "host" },
  ] as const;
  await using world = await setUp({ endpointSpec: { mode: "vip", ports } });
  const { cluster } = world;
  const [replicas, before] = [cluster.running("db"), claims(cluster)];
  const task = await world.started();
  assert.deepEqual([task.nodeID, task.status.state], ["n1", "running"]);
  assert.deepEqual([task.endpoint?.ports, task.networksAttachments], [[], []]);
  const snapshot = await cluster.endTask(task.id, "failed");
  assert.deepEqual([cluster.running("db"), claims(cluster)], [replicas, before]);
  assert.equal(snapshot.list("task").filter(({ oneOff }) => oneOff).length, 1);
  assert.deepEqual(
    diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail()).causes,
    [],
  );
});

/** The image of `db` declares its mount, which its next task reports. */
async function withStoredFiles() {
  const world = await setUp();
  const { cluster } = world;
  const { image, mounts = [] } = cluster.running("db")[0]?.spec.containerSpec ?? assert.fail();
  cluster.declaredMounts.set(
    image,
    mounts.map(({ target }) => target),
  );
  for (const replicas of [0, 1]) await scale(cluster, "db", replicas);
  return world;
}
const writes = ({ spec }: Task) => spec.containerSpec.mounts?.[0]?.readOnly !== true;

test("stored files are read-only beside a replica, and beside another one-off", async () => {
  await using world = await withStoredFiles();
  const reader = await world.started();
  await scale(world.cluster, "db", 0);
  const [first, second] = [await world.started(), await world.started()];
  assert.deepEqual([reader, first, second].map(writes), [false, true, false]);
  assert.deepEqual([reader.nodeID, second.nodeID], ["n1", "n1"]);
});

test("no replica starts while a one-off writes its stored files", async () => {
  await using world = await withStoredFiles();
  const { cluster } = world;
  await scale(cluster, "db", 0);
  const { id } = await world.started();
  await scale(cluster, "db", 1);
  const snapshot = await cluster.advance(30_000);
  assert.equal(cluster.spread("db"), "");
  const { causes } = diagnoser(snapshot, 0)(snapshot.get("service", "db") ?? assert.fail());
  assert.match(causes[0]?.problem ?? "", /a command of 'weft run' writes its files/);
  await cluster.endTask(id, "complete");
  assert.equal(cluster.spread("db"), "n1:1");
});

test("a one-off waits for a replica that is stopping, and then writes", async () => {
  await using world = await withStoredFiles();
  const { cluster, oneOffs } = world;
  const { requested } = cluster;
  cluster.requested = (task) => (task.oneOff ? requested(task) : undefined);
  await scale(cluster, "db", 0);
  const task = await oneOffs.create(REQUEST);
  await cluster.settle();
  assert.deepEqual(
    [writes(task), (await oneOffs.stateOf(task.id, "", NEVER)).kind],
    [true, "preparing"],
  );
  cluster.requested = requested;
  await cluster.settle();
  assert.equal((await oneOffs.stateOf(task.id, "", NEVER)).kind, "prepared");
});

test("a service without replicas has its one-off with its data, and grows beside it", async () => {
  await using world = await setUp();
  await scale(world.cluster, "db", 0);
  assert.equal((await world.started({ service: "db", command: [] })).nodeID, "n1");
  await scale(world.cluster, "db", 1);
  assert.equal(world.cluster.spread("db"), "n1:1");
});

test("a replica without data joins the one-off that fills its volume", async () => {
  await using world = await setUp();
  const { cluster } = world;
  const mounts = [{ type: "volume", source: "new", target: "/data" }] as const;
  await deploy(cluster, "app", { mode: { replicated: { replicas: 0 } } }, mounts);
  const { nodeID } = await world.started({ service: "app", command: ["sh"] });
  const placement = { constraints: [`node.id==${nodeID}`] };
  await cluster.createService({ id: "more", replicas: 10, task: { placement } });
  await scale(cluster, "app", 1);
  assert.equal(cluster.spread("app"), `${nodeID}:1`);
});

test("a one-off lives while its client asks, and ends a minute after the last question", async () => {
  await using world = await setUp();
  const { id } = await world.started();
  for (let round = 0; round < 3; round++) {
    await world.cluster.advance(LEASE_MS - 1);
    assert.deepEqual(await world.oneOffs.stateOf(id, "", NEVER), { kind: "started" });
  }
  await world.cluster.advance(LEASE_MS);
  assert.equal(await world.exists(id), false);
});

test("a cut question ends the one-off at once", async () => {
  await using world = await setUp();
  const { id } = await world.started();
  const client = new AbortController();
  const question = world.oneOffs.stateOf(id, "started", client.signal);
  client.abort();
  await assert.rejects(question);
  assert.equal(await world.exists(id), false);
});

test("the next leader ends the one-offs, and the last one their questions", async () => {
  await using world = await setUp();
  const { id } = await world.started();
  const question = assert.rejects(
    world.oneOffs.stateOf(id, "started", NEVER),
    /leader has changed/,
  );
  await world.oneOffs.stop();
  await question;
  assert.equal(await world.exists(id), true);
  const next = world.lead();
  assert.equal(await world.exists(id), false);
  await next.stop();
});

for (const service of ["db", "restore"]) {
  for (const free of ["n2", "n3"]) {
    test(`a one-off of ${service} right after 'weft volume forget' gets the replica's new node, ${free}`, async () => {
      await using cluster = await stayingCluster(["n1", "n2", "n3"]);
      const setAvailability = async (availability: "active" | "pause", ...ids: string[]) => {
        for (const id of ids) await cluster.changeNode(id, { availability });
      };
      await setAvailability("pause", "n2", "n3");
      await deploy(cluster, "db");
      await deploy(cluster, "restore", { mode: { replicated: { replicas: 0 } } });
      await cluster.changeNode("n1", { state: "down" });
      await setAvailability("active", free);
      // The orchestrator has not yet replaced the task on n1.
      await cluster.store.update((tx) => {
        forgetCopies(tx, "data", new Set(["n1"]));
        const source = tx.get("service", service) ?? assert.fail();
        tx.put("task", planOneOff(tx, source, { service, command: [] }, "2030-01-01T00:00:00Z"));
        for (const node of tx.list("node"))
          tx.put("node", { ...node, spec: { ...node.spec, availability: "active" } });
      });
      const tasks = (await cluster.settle()).list("task").filter(isWanted);
      assert.deepEqual(
        tasks.map(({ nodeID }) => nodeID),
        [free, free],
      );
    });
  }
}
