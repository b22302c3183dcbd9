import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import {
  makeCluster,
  makeNode,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import type { NodeSession } from "./node-session.ts";
import { NodeUpdates, type NodeUpdatesComponents } from "./node-updates.ts";
import { PAUSE_MS_MAX, QUIET_MS } from "./removal-pause.ts";

test("nodes that join a large cluster one after another reach the others together", async () => {
  const store = createMemoryStore();
  await store.update((tx) => tx.put("cluster", makeCluster()));
  const clock = new FakeClock();
  const updates = updatesWith({ store, clock, sessions: new Map(range(60).map(fakeSession)) });
  const unsubscribe = store.subscribe(({ changes }) => {
    for (const change of changes) updates.markChange(change);
  });
  const joined = async (index: number) => {
    const ingressAddress = `10.0.0.${index}`;
    const node = makeNode({ id: `new${index}`, index, ingressAddress });
    await store.update((tx) => tx.put("node", node));
    await settled();
    return updates.mesh.nodes.size;
  };
  assert.equal(await joined(1), 1, "a single node does not wait");
  const { revision } = updates.mesh;
  assert.equal(await joined(2), 1);
  assert.equal(await joined(3), 1);
  assert.equal(updates.mesh.revision, revision);
  clock.advance(60);
  await settled();
  assert.equal(updates.mesh.nodes.size, 3);
  await joined(4);
  await store.update((tx) => tx.put("service", makeService({ id: "web" })));
  await settled();
  assert.equal(updates.mesh.nodes.size, 4, "a change of a service does not wait");
  unsubscribe();
  await updates.stop();
});

test("a node's confirmation causes no pass over all sessions while no task stops", async () => {
  const store = createMemoryStore();
  await store.update((tx) => tx.put("cluster", makeCluster()));
  let passes = 0;
  const evidence = () => {
    passes += 1;
    return { suspicions: new Map(), lost: new Set<never>(), answering: new Set<never>() };
  };
  const updates = updatesWith({ store, evidence });
  updates.markAll();
  await settled();
  assert.equal(passes, 1);
  for (let node = 0; node < 5; node++) {
    updates.onConfirmed();
    await settled();
  }
  assert.equal(passes, 1);
  await updates.stop();
});

test("the removals of services share a pass, and a failure does not wait for it", async () => {
  const store = createMemoryStore();
  const ids = range(20).map((index) => `s${index}`);
  await store.update((tx) => {
    tx.put("cluster", makeCluster());
    for (const id of [...ids, "other"]) {
      tx.put("service", makeService({ id }));
      tx.put("task", makeTask({ id, serviceID: id }));
    }
  });
  let passes = 0;
  const evidence = () => {
    passes += 1;
    return { suspicions: new Map(), lost: new Set<never>(), answering: new Set<never>() };
  };
  const clock = new FakeClock();
  const updates = updatesWith({ store, clock, evidence });
  store.subscribe(({ changes }) => {
    for (const change of changes) updates.markChange(change);
  });
  const wait = async (ms: number) => {
    clock.advance(ms);
    await settled();
    return passes;
  };
  const remove = async (count: number) => {
    for (const id of ids.splice(0, count)) {
      await store.update((tx) => tx.delete("service", id));
      await store.update((tx) => tx.delete("task", id));
      await wait(QUIET_MS - 1);
    }
    return passes;
  };
  assert.equal(await remove(3), 0);
  assert.equal(await wait(1), 1);
  assert.equal(await remove(PAUSE_MS_MAX / QUIET_MS + 1), 2, "the pause has a limit");
  await remove(1);
  const failed = makeTask({ id: "other", serviceID: "other", state: "failed" });
  await store.update((tx) => tx.put("task", failed));
  assert.equal(await wait(0), 3);
  await updates.stop();
});

function updatesWith({
  store,
  clock = new FakeClock(),
  sessions = new Map(),
  evidence = () => ({ suspicions: new Map(), lost: new Set<never>(), answering: new Set<never>() }),
}: Pick<NodeUpdatesComponents, "store"> &
  Partial<Pick<NodeUpdatesComponents, "clock" | "sessions">> & {
    readonly evidence?: NodeUpdatesComponents["liveness"]["evidence"];
  }): NodeUpdates {
  return new NodeUpdates({
    store,
    clock,
    log: silentLogger,
    sessions,
    liveness: { evidence, isLate: () => false, expectedUntil: () => new Map() },
    attachments: { answers: () => [] },
    driverSecrets: { keepNodes: () => {} },
  } as unknown as NodeUpdatesComponents);
}

/** A session that receives everything at once. */
function fakeSession(index: number): readonly [nodeID: string, session: NodeSession] {
  const nodeID = `node${index}`;
  const session = { nodeID, confirmed: 0, overlayIDs: new Set(), syncMesh: () => {} };
  return [nodeID, session as unknown as NodeSession];
}

function range(length: number): readonly number[] {
  return Array.from({ length }, (_, index) => index);
}

async function settled(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}
