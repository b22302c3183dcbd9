import assert from "node:assert/strict";
import { delay, systemClock } from "../../../../src/base/clock.ts";
import { until } from "../../../../src/lab/until.ts";
import {
  growCluster,
  type TestManager,
} from "../../../../src/manager/etcd/testing/test-manager.ts";
import { withDirectory } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import type { DriverStore } from "../../../../src/manager/store/driver-store.ts";
import { makeNode } from "../../../../src/shared/cluster/testing/factories.ts";
import { test } from "../etcd/simulated.ts";

/** Two election timeouts, and the time for the winner to notice. */
const GAP_MS_MAX = 2_500;
/** After this time without a change, the managers ask their etcd at the long interval. */
const CALM_MS = 3_000;
const HANDOVER_MS_MAX = 50;

test("the cluster outlives its leader, and no acknowledged write is lost", () =>
  withDirectory(async (directory) => {
    const managers = await growCluster(directory, ["a", "b", "c"]);
    try {
      const leader = await leaderOf(managers);
      const written: string[] = [];
      let longestMs = 0;
      let lastAt = performance.now();
      const writing = new AbortController();
      const writer = (async () => {
        for (let count = 0; !writing.signal.aborted; count++) {
          if (!(await put(managers, `n${count}`))) continue;
          written.push(`n${count}`);
          longestMs = Math.max(longestMs, performance.now() - lastAt);
          lastAt = performance.now();
        }
      })();
      await until(() => written.length > 20, { what: "20 writes" });
      const rest = managers.filter((manager) => manager !== leader);
      await leader.stop();
      const before = written.length;
      await until(() => written.length > before + 20, { what: "20 more writes" });
      writing.abort();
      await writer;
      for (const { store } of rest) {
        await until(() => written.every((id) => hasNode(store, id)), { what: "all writes" });
      }
      assert.ok(longestMs < GAP_MS_MAX, `writes were away for ${longestMs} ms`);
    } finally {
      await Promise.all(managers.map((manager) => manager.stop()));
    }
  }));

test("a leader stops as soon as its successor leads", () =>
  withDirectory(async (directory) => {
    const managers = await growCluster(directory, ["a", "b", "c"]);
    try {
      for (let round = 0; round < 5; round++) {
        const leader = await leaderOf(managers);
        const [heir = assert.fail()] = await leader.membership.heirs((id) => id !== leader.nodeID);
        await delay(systemClock, "calm", CALM_MS + 70 * round);
        await leader.membership.handOver(heir);
        managers.find(({ nodeID }) => nodeID === heir.nodeID)?.leadership?.check();
        await delay(systemClock, "handover", HANDOVER_MS_MAX);
        const leading = managers.filter(({ leadership }) => leadership?.isLeading === true);
        assert.deepEqual(
          leading.map(({ nodeID }) => nodeID),
          [heir.nodeID],
        );
      }
    } finally {
      await Promise.all(managers.map((manager) => manager.stop()));
    }
  }));

async function leaderOf(managers: readonly TestManager[]): Promise<TestManager> {
  await until(() => managers.some(({ leadership }) => leadership?.isLeading === true), {
    what: "a leader",
  });
  const leader = managers.find(({ leadership }) => leadership?.isLeading === true);
  assert.ok(leader);
  return leader;
}

/** Whether some manager has taken the write. */
async function put(managers: readonly TestManager[], id: string): Promise<boolean> {
  const leader = managers.find(({ leadership }) => leadership?.isLeading === true);
  const write = leader?.store?.update((tx) => tx.put("node", makeNode({ id })));
  if (write === undefined) {
    await new Promise((resolve) => setTimeout(resolve, 5));
    return false;
  }
  return await write.then(
    () => true,
    () => false,
  );
}

function hasNode(store: DriverStore | undefined, id: string): boolean {
  return store?.view().get("node", id) !== undefined;
}
