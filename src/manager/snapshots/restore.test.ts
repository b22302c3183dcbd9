/** Plans and transactions of a restore, with the real control loops. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { SNAPSHOTS } from "../../shared/cluster/nodes/node-features.ts";
import type { Mount, Node } from "../../shared/cluster/objects.ts";
import { deployStateOf } from "../causes/deploy-state.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { placedClaims } from "../local-volumes/volume-claims.ts";
import type { SimulatedCluster } from "../orchestrator/testing/simulated-cluster.ts";
import {
  DATA,
  database,
  deploy,
  listVolumes,
  READ_ONLY,
  STAY,
  update,
} from "../orchestrator/testing/volume-clusters.ts";
import { findNode, findService } from "../store/queries/finders.ts";
import type { Restore } from "../store/records/snapshot-records.ts";
import { planMove } from "../volume-moves/plan-move.ts";
import { fileOf, readCatalog, tagsOf } from "./catalog.ts";
import { copyGroups, inventory } from "./inventory.ts";
import { planRestore, type RestoreRequest } from "./plan-restore.ts";
import { beginRestore, changeRestore, finishRestore } from "./restore-writes.ts";

const LOG: Mount = { ...DATA, source: "log", target: "/log" };

async function changeNode(
  cluster: SimulatedCluster,
  id: string,
  change: (it: Node) => Partial<Node>,
) {
  await cluster.store.update((tx) =>
    tx.put("node", { ...findNode(tx, id), ...change(findNode(tx, id)) }),
  );
  await cluster.settle();
}

/** `db` writes the volumes `data` and `log` on n1. */
async function withDatabase(labels: Record<string, string> = STAY): Promise<SimulatedCluster> {
  const cluster = await database({ labels }, [DATA, LOG]);
  await listVolumes(cluster, { n1: ["data", "log"], n2: [] });
  for (const id of ["n1", "n2"])
    await changeNode(cluster, id, ({ description }) =>
      description ? { description: { ...description, features: [SNAPSHOTS] } } : {},
    );
  return cluster;
}

/** A request for the snapshot of the present copies, as the repository would list it. */
function saved({ store }: SimulatedCluster, lacks = ""): RestoreRequest {
  const copies = copyGroups(store.view()).flatMap((group) => group.copies);
  const head = { id: "4f2a91c7", kind: "regular", cluster: "c", timeMs: 0 } as const;
  const entries = copies
    .filter(({ volume }) => volume !== lacks)
    .map((copy) => ({
      id: copy.volume,
      time: "2026-01-01T03:00:00Z",
      paths: [`/${fileOf(copy)}`],
      tags: tagsOf(head, { file: fileOf(copy), bytes: 1_024, expected: copies.map(fileOf), copy }),
    }));
  const [only = assert.fail()] = readCatalog([...entries, { id: "a user's own" }]);
  return { name: "db", services: [findService(store.view(), "db")], saved: only };
}

async function begin(cluster: SimulatedCluster, request: RestoreRequest): Promise<Restore> {
  const restore = await cluster.store.update((tx) =>
    beginRestore(tx, request, planRestore(tx, request)),
  );
  await cluster.settle();
  return restore;
}

async function fail(cluster: SimulatedCluster, { id }: Restore, written: Restore["written"]) {
  const state = { kind: "failed", error: "cut" } as const;
  await cluster.store.update((tx) => changeRestore(tx, id, () => ({ state, written })));
  await cluster.settle();
}

test("a group of volumes has the strictest label of its services", async () => {
  await using cluster = await withDatabase({ "weft.snapshot": "live" });
  const methods = () =>
    copyGroups(cluster.store.view()).map((it) => `${it.copies.length} ${it.method}`);
  assert.deepEqual(methods(), ["2 live"]);
  await deploy(cluster, "reader", {}, [READ_ONLY]);
  assert.deepEqual(methods(), ["2 live"]);
  await deploy(cluster, "writer", {}, [LOG]);
  assert.deepEqual(methods(), ["2 limited"]);
});

test("a cache and a service with the label off are listed, and left out", async () => {
  for (const [labels, treatment] of [
    [{ "weft.snapshot": "off" }, "off"],
    [{ "weft.failover.after": "0" }, "cache"],
  ] as const) {
    await using cluster = await withDatabase(labels);
    const treatments = inventory(cluster.store.view()).map((it) => it.treatment);
    assert.deepEqual([treatments, copyGroups(cluster.store.view())], [[treatment, treatment], []]);
  }
});

test("a snapshot that lacks one of a service's volumes restores none", async () => {
  await using cluster = await withDatabase();
  assert.throws(() => planRestore(cluster.store.view(), saved(cluster, "log")), /lacks volume log/);
});

test("half a restore holds readers, updates, new services and moves, until it is repeated", async () => {
  await using cluster = await withDatabase();
  await deploy(cluster, "reader", {}, [READ_ONLY]);
  const request = saved(cluster);
  const restore = await begin(cluster, request);
  const verdict = () => {
    const [now, db] = [cluster.store.view(), findService(cluster.store.view(), "db")];
    return deployStateOf(now, db, diagnoser(now, 0)(db), 0);
  };
  assert.equal(verdict(), "pending");
  await fail(cluster, restore, restore.copies);
  assert.equal(verdict(), "failed");
  await update(cluster, "db");
  await deploy(cluster, "renamed", {}, [LOG]);
  const spreads = () => ["db", "reader", "renamed", "load"].map((id) => cluster.spread(id));
  assert.deepEqual(spreads(), ["", "", "", "n1:5"]);
  const view = cluster.store.view();
  assert.throws(
    () => planMove(view, { volume: "data", to: "n2" }),
    /restore of db is not finished/,
  );
  const [cause] = diagnoser(view, 0)(findService(view, "db")).causes;
  assert.match(cause?.fix ?? "", /weft snapshot restore db 4f2a91c7/);

  const again = await begin(cluster, request);
  assert.equal(again.written.length, 2, "half written files are not saved as the present ones");
  await cluster.store.update((tx) => finishRestore(tx, again));
  await cluster.settle();
  assert.deepEqual(spreads(), ["n1:1", "n1:1", "n1:1", "n1:5"]);
});

test("a restore that fails before its first write lets the service start again", async () => {
  await using cluster = await withDatabase();
  await fail(cluster, await begin(cluster, saved(cluster)), []);
  assert.equal(cluster.spread("db"), "n1:1");
});

test("after the loss of a node, the replica's claims move with the end of its hold", async () => {
  await using cluster = await withDatabase();
  const request = saved(cluster);
  await changeNode(cluster, "n1", ({ status }) => ({ status: { ...status, state: "down" } }));
  const { lines } = planRestore(cluster.store.view(), request);
  assert.equal(lines[2], "Write volume data (1 KiB) to n2, and give up the lost copy on n1.");
  const restore = await begin(cluster, request);
  await listVolumes(cluster, { n2: ["data", "log"] });
  assert.deepEqual(cluster.store.view().tasksOfNode("n2"), []);
  await cluster.store.update((tx) => finishRestore(tx, restore));
  await cluster.settle();
  assert.equal(cluster.spread("db"), "n2:1");
  const claims = placedClaims(cluster.store.view());
  assert.deepEqual(
    claims.map(({ claim, place }) => [claim.volume, place.nodeID, claim.left]),
    [
      ["data", "n2", undefined],
      ["log", "n2", undefined],
    ],
  );
});

test("a manager of an earlier version refuses a restore, because it would lift the hold", async () => {
  await using cluster = await withDatabase();
  await changeNode(cluster, "n2", ({ spec, description }) => ({
    spec: { ...spec, role: "manager" },
    ...(description && { description: { ...description, features: [] } }),
  }));
  assert.throws(() => planRestore(cluster.store.view(), saved(cluster)), /n2 needs Weft 0.10.0/);
});
