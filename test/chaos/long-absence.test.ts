/** A part of `make search`: it writes more than etcd keeps for a member that is away. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../src/lab/until.ts";
import { CATCH_UP_ENTRIES, SNAPSHOT_ENTRIES } from "../../src/manager/etcd/etcd-member.ts";
import { growCluster, type TestManager } from "../../src/manager/etcd/testing/test-manager.ts";
import { missingEtcd, withDirectory } from "../../src/manager/etcd/testing/with-etcd.ts";
import type { Store } from "../../src/manager/store/store.ts";
import { makeNode } from "../../src/shared/cluster/testing/factories.ts";

test(
  "a manager that returns after days, when the others no longer have what it missed, gets all of it",
  { skip: missingEtcd() },
  () =>
    withDirectory(async (directory) => {
      const managers = await growCluster(directory, ["a", "b", "c"]);
      const leader = await until(() => managers.find((each) => each.leadership?.isLeading), {
        what: "a leader",
      });
      const away = managers.find((manager) => manager !== leader) ?? assert.fail();
      try {
        for (const manager of managers) {
          if (manager === away) continue;
          manager.cutOff.add(away.nodeID);
          away.cutOff.add(manager.nodeID);
        }
        await away.relay.stop();
        await put(managers, "before");
        // At each snapshot, etcd keeps only its last entries for members that are behind.
        const { client } = leader.member;
        const value = new Uint8Array(1);
        const write = async (from: number) => {
          for (let at = from; at < MISSED; at += WRITERS) {
            const put = { request: { case: "requestPut", value: { key: value, value } } } as const;
            await client.txn({ success: [put] }, WRITE_MS_MAX);
          }
        };
        await Promise.all(Array.from({ length: WRITERS }, (_, at) => write(at)));
        await put(managers, "after");
        const { header } = await client.status();
        await client.compact(header?.revision ?? 0n);
        for (const manager of managers) manager.cutOff.clear();
        away.relay.setPeers(managers.map(({ nodeID }) => nodeID));
        await until(() => away.isStale || hasNode(away.store, "after"), {
          what: "the missed state",
        });
        // The daemon opens the store again.
        await away.store?.close();
        await away.open();
        await until(() => ["before", "after"].every((id) => hasNode(away.store, id)), {
          what: "all that was missed",
        });
      } finally {
        await Promise.all(managers.map((manager) => manager.stop()));
      }
    }),
);

/** More than two of etcd's snapshots. */
const MISSED = 3 * SNAPSHOT_ENTRIES + CATCH_UP_ENTRIES;
const WRITERS = 200;
/** They all write at once, on a busy machine. */
const WRITE_MS_MAX = 60_000;

/** So many writes may cost an election. */
async function put(managers: readonly TestManager[], id: string): Promise<void> {
  const write = async () => {
    const leader = managers.find(({ leadership }) => leadership?.isLeading === true);
    await leader?.store?.update((tx) => tx.put("node", makeNode({ id })));
    return leader !== undefined;
  };
  await until(write, { what: `${id} to be written` });
}

function hasNode(store: Store | undefined, id: string): boolean {
  return store?.view().get("node", id) !== undefined;
}
