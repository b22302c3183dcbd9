/** The leader's broker and the nodes' parts together, over loopback connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { create } from "@bufbuild/protobuf";
import { delay } from "../base/clock.ts";
import { NotFoundError } from "../base/errors.ts";
import { silentLogger as log } from "../base/logger.ts";
import { FakeClock } from "../base/testing/fake-clock.ts";
import { diagnoser } from "../manager/causes/diagnosis.ts";
import { ImageBroker } from "../manager/dispatcher/images/image-broker.ts";
import type { ImageSession } from "../manager/dispatcher/images/image-providers.ts";
import { privateImagesIn } from "../manager/store/records/private-images.ts";
import { deleteRelease, putRelease, type Release } from "../manager/store/records/releases.ts";
import { createMemoryStore } from "../manager/store/testing/memory-store.ts";
import { ImageArchives } from "../node/agent/images/image-archives.ts";
import { NodeImages } from "../node/agent/images/node-images.ts";
import { TaskImage } from "../node/agent/images/task-image.ts";
import type { EnsureImageInit } from "../node/engine/engine.ts";
import { FakeImages } from "../node/engine/testing/fake-images.ts";
import type { ImageCopy, TaskState } from "../shared/cluster/objects.ts";
import { makeNode, makeService, makeTask } from "../shared/cluster/testing/factories.ts";
import { HeldImagesSchema } from "../shared/protocol/gen/weft_pb.ts";
import { layerKeysOf } from "../shared/protocol/layer-keys.ts";

const IMAGE = { id: `sha256:${"a".repeat(64)}`, content: "a", architecture: "amd64" };
const OTHER = { id: `sha256:${"b".repeat(64)}`, content: "b", architecture: "amd64" };
const SPEC = { containerSpec: { image: "app" }, pinnedImage: IMAGE };

/** Four nodes and one service. n1 leads. Each clock moves only on request. */
async function cluster(t: TestContext, ...holders: readonly string[]) {
  const [store, leaderClock, nodeClock] = [createMemoryStore(), new FakeClock(), new FakeClock()];
  const stores = {
    n1: new FakeImages(),
    n2: new FakeImages(),
    n3: new FakeImages(),
    n4: new FakeImages(),
  };
  const layers = new Map<string, readonly string[]>();
  for (const each of Object.values(stores)) each.layersOf = (id) => layers.get(id) ?? [];
  const sessions = new Map<string, ImageSession>();
  const broker = new ImageBroker({
    store,
    clock: leaderClock,
    log,
    sessions,
    nodeID: "n1",
    source: {
      read: async (request) => await nodes.get("n1")?.read(request),
      pinIfPrivate: async (...image) => await nodes.get("n1")?.pinIfPrivate(...image),
    },
  });
  const service = makeService({ task: SPEC });
  const nodes = new Map<string, NodeImages>();
  const directories = new Map<string, string>();
  for (const [nodeID, own] of Object.entries(stores)) {
    if (holders.includes(nodeID)) own.all.add(IMAGE.id);
    await store.update((tx) =>
      tx.put("node", makeNode({ id: nodeID, role: nodeID === "n1" ? "manager" : "worker" })),
    );
    const port = createServer((socket) => broker.accept(socket, nodeID) || socket.destroy());
    await once(port.listen(0, "127.0.0.1"), "listening");
    const directory = mkdtempSync(join(tmpdir(), "weft-images-"));
    directories.set(nodeID, directory);
    const archives = new ImageArchives(directory);
    const path = `${directory}.json`;
    const images = new NodeImages({ store: own, archives, path, clock: nodeClock, log });
    images.setLeader(async () => connect((port.address() as AddressInfo).port, "127.0.0.1"));
    const session: ImageSession = {
      nodeID,
      askImage: (...asked) => images.send(...asked),
      keepImages: (question, list, uses) =>
        images.keep(
          list,
          (held) =>
            broker.providers.onAnswer(session, create(HeldImagesSchema, { question, ...held })),
          uses,
        ),
    };
    sessions.set(nodeID, session);
    nodes.set(nodeID, images);
    t.after(() => {
      images.stop();
      port.close();
      rmSync(path, { force: true });
      rmSync(directory, { recursive: true, maxRetries: 5 });
    });
  }
  t.after(() => broker.stop());

  /** Skips the nodes' pauses until the condition holds. */
  async function until(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await setImmediate(undefined, { signal: t.signal });
      nodeClock.advance(1_000);
    }
  }
  async function passLeaderTime(ms: number): Promise<void> {
    leaderClock.advance(ms);
    await until(() => {
      // A stored problem changes the service, which brings another list.
      if (leaderClock.pending().includes("images-list")) leaderClock.advance(50);
      return !broker.providers.isIncomplete;
    });
  }
  /** The leader's time passes also while it waits for a holder that fails. */
  async function passUntil(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await passLeaderTime(1_000);
      await setImmediate(undefined, { signal: t.signal });
    }
  }
  /** Skips the pauses before the leader's plans too. Its clock stands while it waits for a node, or only for a check. */
  async function settle(isDone: () => boolean): Promise<void> {
    await until(() => {
      const timers = leaderClock.pending().filter((name) => name !== "images-check");
      const isPlanning = timers.length > 0 && timers.every((name) => name.startsWith("images-"));
      const awaitsAnswer = broker.providers.isIncomplete && !timers.includes("images-list");
      if (isPlanning && !awaitsAnswer) leaderClock.advance(500);
      return isDone();
    });
  }
  const filesOf = (nodeID: string) => readdirSync(directories.get(nodeID) ?? "");
  /** Keeps the files' sizes, so that only their content shows it. */
  function damage(nodeID: string): void {
    for (const name of filesOf(nodeID).filter((each) => each.endsWith(".blob"))) {
      const path = join(directories.get(nodeID) ?? "", name);
      writeFileSync(path, Buffer.alloc(statSync(path).size));
    }
  }
  const archivers = () =>
    [...nodes.keys()].filter((id) => filesOf(id).some((name) => name.endsWith(".json"))).join(" ");
  const problems = () => {
    const diagnosis = diagnoser(
      store.view(),
      0,
    )(store.view().get("service", service.id) ?? service);
    return diagnosis.causes.filter(({ kind }) => kind === "image").map(({ problem }) => problem);
  };
  const [notes, copies] = [[] as string[], [] as (ImageCopy | undefined)[]];
  /** Resolves with the image of a new task's container. */
  async function start(
    nodeID: string,
    { machine = "x86_64", isAssigned = true, isPulled = false, spec = SPEC } = {},
  ) {
    const task = makeTask({ serviceID: service.id, nodeID, spec });
    if (isAssigned) await store.update((tx) => tx.put("task", task));
    const ensureImage = async (_name: string, init?: EnsureImageInit) => {
      if (!isPulled) init?.onPullFailed?.("denied", machine !== "x86_64");
    };
    const image = new TaskImage(
      { engine: { ensureImage }, images: nodes.get(nodeID) ?? assert.fail(), log },
      { onPullFailed: (reason) => notes.push(reason), onCopy: (copy) => copies.push(copy) },
    );
    let isOver = false;
    const provided = image.provide({ task }, machine, t.signal).finally(() => (isOver = true));
    return (await Promise.all([provided, until(() => isOver)]))[0];
  }
  await store.update((tx) => tx.put("service", service));
  broker.providers.markDirty();
  await passLeaderTime(100);
  return {
    ...stores,
    store,
    service,
    broker,
    sessions,
    notes,
    copies,
    start,
    until,
    passLeaderTime,
    passUntil,
    settle,
    leaderClock,
    nodeClock,
    nodes,
    directories,
    filesOf,
    damage,
    layers,
    archivers,
    problems,
  };
}

test("a node gets the pinned image from the leader or from a worker, and reports its progress", async (t) => {
  for (const holder of ["n1", "n2"]) {
    const { n3, start, copies, notes } = await cluster(t, holder);
    n3.tags.set("app", OTHER);
    assert.equal(await start("n3"), IMAGE.id);
    // The wait for the archive may bring a periodic report in between.
    const [first, last] = [copies[0], copies.at(-2)];
    assert.ok(first?.receivedBytes === 0 && first.sizeBytes > 0);
    assert.ok(last !== undefined && last.receivedBytes === last.sizeBytes && last.sizeBytes > 0);
    assert.equal(copies.at(-1), undefined);
    assert.deepEqual(notes, []);
  }
});

test("the registry's image and a node's equal one need no copy", async (t) => {
  const { n1, n3, start } = await cluster(t, "n1");
  assert.equal(await start("n2", { isPulled: true }), "app");
  n3.tags.set("app", IMAGE);
  assert.equal(await start("n3"), "app");
  assert.equal(n1.exports, 0);
});

test("only a node without an image of that name copies a spare", async (t) => {
  const { n2, start } = await cluster(t, "n1");
  const spec = { ...SPEC, pinnedImage: { ...IMAGE, isSpare: true as const } };
  n2.tags.set("app", OTHER);
  assert.deepEqual([await start("n2", { spec }), await start("n3", { spec })], ["app", IMAGE.id]);
});

test("several tasks on one node share one transfer", async (t) => {
  const { n1, start, until, copies } = await cluster(t, "n1");
  const archive = new PassThrough();
  n1.configOf = () => archive;
  const started = Promise.all([start("n2"), start("n2"), start("n2")]);
  await until(() => copies.length > 0);
  archive.end(`<${IMAGE.id}>`);
  assert.deepEqual(await started, [IMAGE.id, IMAGE.id, IMAGE.id]);
  assert.equal(n1.exports, 1);
});

test("an image is exported once for its archive and for all receivers, also for a late one", async (t) => {
  for (const [holder, late] of [
    ["n1", "n2"],
    ["n2", "n1"],
  ] as const) {
    const { n1, n2, n3, n4, start, until, broker } = await cluster(t, holder);
    await Promise.all([start("n3"), start("n4")]);
    await until(() => broker.providers.archivers(IMAGE.id).length > 0);
    await start(late);
    assert.equal(n1.exports + n2.exports + n3.exports + n4.exports, 1);
  }
});

test("a node gets only the layers above those that it has", async (t) => {
  for (const holder of ["n1", "n2"]) {
    const { n3, n4, start, layers } = await cluster(t, holder);
    layers.set(IMAGE.id, ["system", "packages", "app"]);
    layers.set(OTHER.id, ["system", "packages", "other"]);
    n3.all.add(OTHER.id);
    await Promise.all([start("n3"), start("n4")]);
    assert.deepEqual([n3.received, n4.received], [["app"], ["system", "packages", "app"]]);
  }
});

test("a layer on top of other layers is sent again", async (t) => {
  const { n2, start, layers } = await cluster(t, "n1");
  layers.set(IMAGE.id, ["new system", "app"]).set(OTHER.id, ["old system", "app"]);
  n2.all.add(OTHER.id);
  await start("n2");
  assert.deepEqual(n2.received, ["new system", "app"]);
});

test("a layer of two new images travels once", async (t) => {
  const { n1, n2, start, layers, store, broker, passLeaderTime } = await cluster(t, "n1");
  layers.set(IMAGE.id, ["packages", "web"]).set(OTHER.id, ["packages", "worker"]);
  const spec = { containerSpec: { image: "worker" }, pinnedImage: OTHER };
  n1.all.add(OTHER.id);
  await store.update((tx) => tx.put("service", makeService({ name: "worker", task: spec })));
  broker.providers.markDirty();
  await passLeaderTime(100);
  await Promise.all([start("n2"), start("n2", { spec })]);
  assert.deepEqual(n2.received.toSorted(), ["packages", "web", "worker"]);
});

test("failed transfers do not make a node ask for the layers that it has", async (t) => {
  const { n2, n3, start, layers } = await cluster(t, "n2");
  layers.set(IMAGE.id, ["system", "app"]).set(OTHER.id, ["system"]);
  n3.all.add(OTHER.id);
  const { configOf } = n2;
  n2.configOf = (imageID) =>
    n2.exports > 3 ? configOf(imageID) : assert.fail("the Engine is busy");
  assert.equal(await start("n3"), IMAGE.id);
  assert.deepEqual(n3.received, ["app"]);
});

test("a copy is repeated if the Engine's list fails during the removal of another image", async (t) => {
  const { n2, start } = await cluster(t, "n1");
  const fail = () => Promise.reject(new NotFoundError("content digest: not found"));
  t.mock.method(n2, "layerKeys", fail, { times: 1 });
  assert.equal(await start("n2"), IMAGE.id);
});

test("a node gets all layers if its Engine cannot use those that it has", async (t) => {
  const { n2, start, layers } = await cluster(t, "n1");
  layers.set(IMAGE.id, ["system", "app"]).set(OTHER.id, ["system"]);
  const claims = async () => layerKeysOf(["system"]);
  const load = n2.load.bind(n2);
  n2.layerKeys = claims;
  n2.load = (...asked) => {
    n2.layerKeys = async () => [];
    return load(...asked).finally(() => (n2.layerKeys = claims));
  };
  assert.equal(await start("n2"), IMAGE.id);
  assert.deepEqual(n2.received, ["system", "app"]);
});

test("a node also gets all layers if its Engine fails before an archive's end", async (t) => {
  const { n2, start, layers } = await cluster(t, "n1");
  layers.set(IMAGE.id, ["system", "app"]).set(OTHER.id, ["system"]);
  n2.all.add(OTHER.id);
  const fail = () => Promise.reject(new Error("the base image cannot be described"));
  t.mock.method(n2, "load", fail, { times: 2 });
  await start("n2");
  assert.deepEqual(n2.received, ["system", "app"]);
});

test("a holder with a damaged archive exports the image again", async (t) => {
  for (const holder of ["n1", "n2"]) {
    const { start, damage } = await cluster(t, holder);
    await start("n3");
    damage(holder);
    assert.equal(await start("n4"), IMAGE.id);
  }
});

test("an archive that is one file of docker save is loaded and sent", async (t) => {
  const { start, directories, broker, passLeaderTime } = await cluster(t);
  writeFileSync(join(directories.get("n2") ?? "", `${"a".repeat(64)}.tar`), `<${IMAGE.id}>`);
  await passLeaderTime(60_000);
  assert.equal(broker.providers.archivers(IMAGE.id).length, 1);
  assert.deepEqual([await start("n3"), await start("n2")], [IMAGE.id, IMAGE.id]);
});

test("after a broken transfer and a wrong image, the next holder sends it", async (t) => {
  const { n1, n2, n3, start } = await cluster(t, "n1", "n2", "n3");
  n1.configOf = () =>
    new Readable({
      read() {
        this.destroy(new Error("disk error"));
      },
    });
  n2.configOf = () => Readable.from([Buffer.from(`<${OTHER.id}>`)]);
  assert.equal(await start("n4"), IMAGE.id);
  assert.deepEqual([n1.exports, n2.exports, n3.exports], [2, 1, 1]);
});

test("a transfer ends with its holder's session", async (t) => {
  const { n2, n3, start, until, copies, broker, sessions } = await cluster(t, "n2", "n3");
  const stalled = new PassThrough();
  n3.configOf = () => stalled;
  t.after(() => stalled.destroy());
  const started = start("n4");
  await until(() => copies.length > 0);
  sessions.delete("n3");
  broker.sessionClosed("n3");
  assert.equal(await started, IMAGE.id);
  assert.deepEqual([n2.exports, n3.exports], [1, 1]);
});

test("a receiver that does not read stops the holder", async (t) => {
  const { n3, nodes, start, until } = await cluster(t, "n2");
  let sentMiB = 0;
  async function* chunks() {
    while (++sentMiB <= 200) yield Buffer.alloc(2 ** 20);
  }
  t.mock.method(nodes.get("n2") ?? assert.fail(), "read", async () => ({
    chunks: chunks(),
    sizeBytes: 1,
  }));
  n3.load = async ({ id }, archive) => {
    await archive[Symbol.asyncIterator]().next();
    let [seen, idleTurns] = [0, 0];
    await until(() => {
      [seen, idleTurns] = [sentMiB, sentMiB === seen ? idleTurns + 1 : 0];
      return sentMiB > 0 && idleTurns > 50;
    });
    n3.all.add(id);
  };
  await start("n3");
  // The sockets' buffers hold some megabytes.
  assert.ok(sentMiB < 100, `the holder has sent ${sentMiB} MiB`);
});

test("a task names the reason why its image cannot be exported, also a late one", async (t) => {
  for (const holder of ["n1", "n2"] as const) {
    for (const afterMs of [0, 60_000]) {
      const { start, nodeClock, ...stores } = await cluster(t, holder);
      stores[holder].export = async () => {
        if (afterMs > 0) await delay(nodeClock, "export", afterMs);
        throw new Error("the disk is full");
      };
      await assert.rejects(start("n3"), /the disk is full/);
    }
  }
});

test("a node without such a task gets nothing", async (t) => {
  const { n1, start } = await cluster(t, "n1");
  await assert.rejects(start("n2", { isAssigned: false }), /this node has no task with that image/);
  assert.equal(n1.exports, 0);
});

test("without a holder a task runs the node's own image and says so, or is rejected", async (t) => {
  const { n2, start, notes } = await cluster(t);
  const reason = "no registry and no reachable node has it";
  await assert.rejects(start("n2"), { message: `No such image: app (${reason})` });
  n2.tags.set("app", OTHER);
  assert.equal(await start("n2"), "app");
  assert.deepEqual(notes, [reason]);
});

test("a node of another architecture runs its own image, or rejects the task", async (t) => {
  const { n1, n2, start, notes } = await cluster(t, "n1");
  const arm = { machine: "aarch64" };
  await assert.rejects(start("n2", arm), /it was built for amd64, and this node is arm64/);
  n2.tags.set("app", OTHER);
  assert.equal(await start("n2", arm), "app");
  assert.deepEqual([n1.exports, notes], [0, []]);
});

test("the holder of a new image writes an archive without a pause", async (t) => {
  const { passLeaderTime, until, archivers } = await cluster(t, "n3");
  await passLeaderTime(0);
  await until(() => archivers() === "n3");
});

for (const [holder, keepers] of [
  ["n3", "n1 n3"],
  ["n1", "n1 n2"],
] as const) {
  test(`after a prune of all nodes, ${keepers} load their archives and send them to others`, async (t) => {
    const { n1, n2, n3, n4, settle, archivers, start, problems } = await cluster(t, holder);
    await settle(() => archivers() === keepers);
    for (const nodeID of ["n4", "n1", "n2", "n3"]) {
      for (const each of [n1, n2, n3, n4]) each.prune();
      assert.equal(await start(nodeID), IMAGE.id);
    }
    assert.deepEqual(problems(), []);
  });
}

test("the leader's archive serves when it is the last one, and a lost archive is replaced", async (t) => {
  const { n1, n3, settle, archivers, sessions, broker, store } = await cluster(t, "n3");
  await settle(() => archivers() === "n1 n3");
  for (const each of [n1, n3]) each.prune();
  await store.update((tx) => tx.delete("node", "n3"));
  sessions.delete("n3");
  broker.sessionClosed("n3");
  await settle(() => archivers() === "n1 n2 n3");
});

test("a node with a damaged archive gets the image from another node", async (t) => {
  const { n1, n3, settle, archivers, start, damage } = await cluster(t, "n3");
  await settle(() => archivers() === "n1 n3");
  damage("n3");
  for (const each of [n1, n3]) each.prune();
  assert.equal(await start("n3"), IMAGE.id);
});

test("archives and copies go with the service, and the user's image stays", async (t) => {
  const { n1, n3, settle, archivers, filesOf, store, service, broker } = await cluster(t, "n3");
  await settle(() => archivers() === "n1 n3");
  assert.deepEqual([n1.marked.size, n3.marked.size], [1, 0]);
  await store.update((tx) => tx.delete("service", service.id));
  broker.providers.markDirty();
  await settle(() => filesOf("n1").length + filesOf("n3").length + n1.all.size === 0);
  assert.deepEqual([...n3.all], [IMAGE.id]);
});

test("a kept release's build survives a prune, and goes with the release", async (t) => {
  const { n1, n3, settle, archivers, store, broker, start } = await cluster(t, "n3");
  const name = "weft.invalid/shop/web:1";
  const spec = { containerSpec: { image: name }, pinnedImage: OTHER };
  const createdAt = "2027-01-01T00:00:00Z";
  const release: Release = {
    stack: "shop",
    number: 1,
    createdAt,
    user: "ada",
    files: [],
    choices: {},
    specs: [makeService({ task: spec }).spec],
    state: { kind: "good", at: createdAt },
  };
  await store.update((tx) => putRelease(tx, release));
  n3.all.add(OTHER.id);
  n3.tags.set(name, OTHER);
  broker.providers.markDirty();
  await settle(() => archivers() === "n1 n3" && broker.providers.of(OTHER.id).length === 2);
  await settle(() =>
    broker.providers
      .archivers(OTHER.id)
      .every(({ nodeID }) => !broker.providers.isAskedToArchive(nodeID, OTHER.id)),
  );
  n1.prune();
  assert.equal(await start("n1", { spec, isAssigned: false, isPulled: true }), OTHER.id);
  await store.update((tx) => deleteRelease(tx, release));
  broker.providers.markDirty();
  await settle(() => !n1.all.has(OTHER.id) && !n3.all.has(OTHER.id));
  assert.deepEqual([...n3.all], [IMAGE.id]);
});

test("a node that leaves keeps no archive", async (t) => {
  const { settle, archivers, nodes } = await cluster(t, "n3");
  await settle(() => archivers() === "n1 n3");
  await nodes.get("n3")?.clear();
  assert.equal(archivers(), "n1");
});

test("a mark beside a tag of the user is removed, and the image stays", async (t) => {
  const { n3, passLeaderTime, until } = await cluster(t, "n3");
  n3.tags.set("app", IMAGE);
  n3.marked.add(IMAGE.id);
  await passLeaderTime(60_000);
  await until(() => n3.marked.size === 0);
  assert.deepEqual([...n3.all], [IMAGE.id]);
});

test("another node writes the second archive if the first choice cannot", async (t) => {
  const { n1, passLeaderTime, settle, broker, archivers } = await cluster(t, "n3");
  n1.load = () => Promise.reject(new Error("no space left on device"));
  await settle(() => broker.providers.isAskedToArchive("n1", IMAGE.id) && archivers() === "n3");
  while (!broker.providers.isAskedToArchive("n2", IMAGE.id)) await passLeaderTime(10_000);
  await settle(() => archivers() === "n2 n3");
});

test("an image without an archive is reported, then its loss at once, until it is back", async (t) => {
  const { n2, n3, problems, passUntil, broker, until } = await cluster(t, "n3");
  n3.export = () => Promise.reject(new Error("input/output error"));
  await passUntil(() => problems().length > 0);
  const unarchived = "no node has an archive of the image app, so a prune can remove its last copy";
  assert.deepEqual(problems(), [unarchived]);

  n3.prune();
  await until(() => broker.providers.of(IMAGE.id).length === 0);
  await passUntil(() => problems()[0] !== unarchived);
  assert.deepEqual(problems(), ["no reachable node has the image app, which new tasks need"]);

  n2.all.add(IMAGE.id);
  await passUntil(() => problems().length === 0);
});

test("the second archive waits without a problem until the tasks run, or for five minutes", async (t) => {
  for (const ending of ["running", "time"]) {
    const {
      start,
      store,
      service,
      problems,
      passLeaderTime,
      settle,
      until,
      archivers,
      broker,
      n2,
    } = await cluster(t, "n1");
    await start("n2");
    await until(() => broker.providers.of(IMAGE.id).length === 2);
    const [task = assert.fail()] = store.view().tasksOfService(service.id);
    const enter = (state: TaskState) =>
      store.update((tx) => tx.put("task", { ...task, status: { ...task.status, state } }));
    await enter("starting");
    for (let seconds = 0; seconds < 280; seconds += 20) {
      await passLeaderTime(20_000);
      assert.deepEqual(
        [broker.providers.isAskedToArchive("n2", IMAGE.id), n2.exports, problems()],
        [false, 0, []],
      );
    }
    if (ending === "running") await enter("running");
    for (const ms of ending === "running" ? [2_000] : [60_000, 2_000]) await passLeaderTime(ms);
    assert.ok(broker.providers.isAskedToArchive("n2", IMAGE.id));
    await settle(() => archivers() === "n1 n2");
  }
});

test("the second archive does not wait for a task on the only node with the image", async (t) => {
  const { store, service, passLeaderTime, broker } = await cluster(t, "n1");
  const task = makeTask({ serviceID: service.id, nodeID: "n1", spec: SPEC });
  await store.update((tx) =>
    tx.put("task", { ...task, status: { ...task.status, state: "starting" } }),
  );
  for (const ms of [0, 2_000]) await passLeaderTime(ms);
  assert.ok(broker.providers.isAskedToArchive("n2", IMAGE.id));
});

test("a slow archive is no problem, and its node keeps its turn", async (t) => {
  const { n3, problems, passLeaderTime, settle, archivers } = await cluster(t, "n3");
  const slow = new PassThrough();
  n3.configOf = () => slow;
  for (let seconds = 0; seconds < 300; seconds += 10) {
    await passLeaderTime(10_000);
    assert.deepEqual(problems(), []);
  }
  slow.end(`<${IMAGE.id}>`);
  await settle(() => archivers() === "n1 n3");
  assert.equal(n3.exports, 1);
});

test("an image is not called lost while a node has yet to answer", async (t) => {
  const { sessions, broker, problems, store, settle, leaderClock } = await cluster(t, "n3");
  sessions.delete("n3");
  broker.sessionClosed("n3");
  for (const ms of [100, 2_000, 60_000, 2_000]) {
    leaderClock.advance(ms);
    await store.update(() => {});
  }
  assert.deepEqual(problems(), []);
  await store.update((tx) => tx.delete("node", "n3"));
  await settle(() => problems().length === 1);
});

const PRIVATE = `registry.lan/app@sha256:${"c".repeat(64)}`;

/** The service has an image with a digest, and the login "token". The registry accepts `valid`. Without it, the image is public. */
async function withRegistry(t: TestContext, valid: string | undefined) {
  const parts = await cluster(t);
  const { n1, n2, n3, n4, store, broker, nodes, until, passLeaderTime } = parts;
  const stores = { n1, n2, n3, n4 };
  const accept = (login: string) => {
    for (const each of Object.values(stores)) each.registry.set(PRIVATE, { image: OTHER, login });
  };
  if (valid !== undefined) accept(valid);
  const spec = { containerSpec: { image: PRIVATE.replace("@", ":1@") } };
  const service = { ...parts.service, spec: makeService({ task: spec }).spec };
  async function logIn(registryAuth: string): Promise<void> {
    await store.update((tx) => tx.put("service", { ...service, registryAuth }));
    broker.providers.markDirty();
    await passLeaderTime(100);
  }
  /** Resolves with the image of a new task's container. The node claims a login, also if the service has none. */
  async function start(
    nodeID: keyof typeof stores,
    { machine = "x86_64", serviceID = service.id } = {},
  ) {
    const task = makeTask({ serviceID, nodeID, spec });
    await store.update((tx) => tx.put("task", task));
    const ensureImage = (_name: string, init: EnsureImageInit = {}) =>
      stores[nodeID].pull(PRIVATE, init);
    const image = new TaskImage(
      { engine: { ensureImage }, images: nodes.get(nodeID) ?? assert.fail(), log },
      { onPullFailed: () => assert.fail(), onCopy: () => {} },
    );
    let isOver = false;
    const provided = image
      .provide({ task, registryAuth: "token" }, machine, t.signal)
      .finally(() => (isOver = true));
    return (await Promise.all([provided, until(() => isOver)]))[0];
  }
  await logIn("token");
  return { ...parts, accept, logIn, start, pins: () => privateImagesIn(store.view()) };
}

test("after the end of its login, a task gets its image from the cluster, also after a prune and a node's loss", async (t) => {
  for (const [lost, next] of [
    ["n2", "n3"],
    ["n1", "n4"],
  ] as const) {
    const { n1, n2, start, accept, settle, archivers, directories, sessions, store, broker } =
      await withRegistry(t, "token");
    assert.match(await start("n2"), /^registry\.lan\/app:1@/);
    await settle(() => archivers() === "n1 n2");
    accept("another token");
    for (const each of [n1, n2]) each.prune();
    // The leader's role stays with n1, as if another manager had taken it.
    rmSync(join(directories.get(lost) ?? "", `${OTHER.id.slice(7)}.json`));
    sessions.delete(lost);
    await store.update((tx) => tx.delete("node", lost));
    broker.sessionClosed(lost);
    await settle(() => broker.providers.archivers(OTHER.id).length > 0);
    assert.equal(await start(next), OTHER.id);
  }
});

test("a private image reaches no worker without a task that has a login", async (t) => {
  const { n2, n3, n4, start, accept, settle, archivers, store, passLeaderTime } =
    await withRegistry(t, "token");
  await settle(() => archivers() === "n1");
  for (let minutes = 0; minutes < 10; minutes++) await passLeaderTime(60_000);
  accept("another token");
  const other = makeService({ name: "other" });
  await store.update((tx) => tx.put("service", other));
  await assert.rejects(
    start("n2", { serviceID: other.id }),
    /No access to image.*no task with that image/,
  );
  await assert.rejects(start("n3", { machine: "aarch64" }), {
    message: `No access to image: ${PRIVATE}`,
  });
  assert.deepEqual([n2.all.size, n3.all.size, n4.all.size], [0, 0, 0]);
});

test("a worker cannot give a private image other content", async (t) => {
  const { n1, n2, start, accept, settle, broker } = await withRegistry(t, "token");
  n1.export = () => Promise.reject(new Error("input/output error"));
  n2.configOf = () => Readable.from([Buffer.from(`<${IMAGE.id}>`)]);
  await start("n2");
  await settle(() => broker.providers.of(OTHER.id).length === 2);
  accept("another token");
  await assert.rejects(start("n3"), /No access to image/);
});

test("a public image is looked up once, and gets no pull and no archive", async (t) => {
  const { n1, logIn, pins, passLeaderTime, archivers } = await withRegistry(t, undefined);
  const lookups = t.mock.method(n1, "needsLogin");
  await logIn("token");
  await passLeaderTime(60_000);
  assert.deepEqual([lookups.mock.callCount(), pins(), n1.all.size, archivers()], [0, [], 0, ""]);
});

test("a refused login is tried less and less often, and a new one at once", async (t) => {
  const { n1, logIn, pins, passLeaderTime, until } = await withRegistry(t, "new token");
  const pulls = t.mock.method(n1, "pull");
  for (let minutes = 0; minutes < 60; minutes++) {
    await passLeaderTime(60_000);
    await setImmediate();
  }
  assert.ok(pulls.mock.callCount() > 0 && pulls.mock.callCount() < 10);
  await logIn("new token");
  await until(() => pins().length === 1);
});

test("a private image's pin, archive and pull go with its service", async (t) => {
  const { n1, settle, archivers, store, service, broker, pins, filesOf } = await withRegistry(
    t,
    "token",
  );
  await settle(() => archivers() === "n1");
  await store.update((tx) => tx.delete("service", service.id));
  broker.providers.markDirty();
  await settle(() => pins().length + filesOf("n1").length + n1.all.size === 0);
});
