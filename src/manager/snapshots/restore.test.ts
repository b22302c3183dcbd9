/** Plans and transactions of a restore, with the real control loops. */

import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { SNAPSHOTS } from "../../shared/cluster/nodes/node-features.ts";
import type { Mount, Node } from "../../shared/cluster/objects.ts";
import { deployStateOf } from "../causes/deploy-state.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { nodeCauses } from "../causes/nodes/node-causes.ts";
import { removalRefusal } from "../causes/nodes/node-removal.ts";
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
import { putSnapshotResults, type Restore } from "../store/records/snapshot-records.ts";
import { planMove } from "../volume-moves/plan-move.ts";
import { fileOf, readCatalog, tagsOf } from "./catalog.ts";
import { copyGroups, inventory } from "./inventory.ts";
import { planRestore, type RestoreRequest } from "./plan-restore.ts";
import type { Repository } from "./repository.ts";
import { beginRestore, changeRestore, finishRestore } from "./restore-writes.ts";
import { runRestore } from "./run-restore.ts";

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
  assert.equal(lines[1], "Write volume data (1 KiB) to n2, and give up the lost copy on n1.");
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

test("after the loss of a node, each advice names the restore once, before the ways that lose the data", async () => {
  await using cluster = await withDatabase();
  await changeNode(cluster, "n1", ({ status }) => ({ status: { ...status, state: "down" } }));
  const texts = () => {
    const view = cluster.store.view();
    const [node, { causes }] = [findNode(view, "n1"), diagnoser(view, 0)(findService(view, "db"))];
    return [causes[0]?.fix, nodeCauses(view, node)[0]?.fix, removalRefusal(view, node)];
  };
  assert.doesNotMatch(texts().join(), /snapshot/);
  await cluster.store.update((tx) => putSnapshotResults(tx, { completeAtMs: 1 }));
  for (const text of texts()) {
    const [before, after, ...more] = (text ?? "").split("'weft snapshot restore db'");
    assert.doesNotMatch(before ?? "", /forget|--force/);
    assert.match(after ?? "", /--force/, text);
    assert.deepEqual(more, []);
  }
});

test("the volumes of a removed service are listed as left out", async () => {
  await using cluster = await withDatabase();
  await cluster.store.update((tx) => tx.delete("service", findService(tx, "db").id));
  await cluster.settle();
  const listed = inventory(cluster.store.view()).map((it) => `${it.volume} ${it.treatment}`);
  assert.deepEqual([listed, copyGroups(cluster.store.view())], [["data unused", "log unused"], []]);
});

test("a service is changing during its restore, and has no problem", async () => {
  await using cluster = await withDatabase();
  await begin(cluster, saved(cluster));
  const view = cluster.store.view();
  const { condition, summary, causes } = diagnoser(view, 0)(findService(view, "db"));
  assert.deepEqual([condition, causes], ["updating", []]);
  assert.equal(summary, "it waits for the restore of 4f2a91c7, which is stopping the services");
});

test("a restore saves and writes its volumes side by side, and fails only after all have ended", async () => {
  await using cluster = await withDatabase();
  const request = saved(cluster);
  const restore = await begin(cluster, request);
  const events: string[] = [];
  const restic = async (name: string, turns: number) => {
    events.push(name);
    for (let turn = 0; turn < turns; turn++) await setImmediate();
    events.push("end");
  };
  const repository = {
    list: async () => [request.saved],
    unlock: async () => {},
    upload: () => ({ save: () => restic("save", 10) }),
    async read({ resticID }: { resticID: string }) {
      await restic("read", resticID === "data" ? 10 : 20);
      throw new Error(`${resticID} is damaged`);
    },
  } as unknown as Repository;
  const reachFiles = () => {
    const connection = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
    connection.push('{"sizes":[1024]}\n');
    return connection;
  };
  const { signal } = new AbortController();
  const job = { store: cluster.store, clock: new FakeClock(), repository, reachFiles, signal };
  await assert.rejects(runRestore(job, restore), /data is damaged/);
  assert.equal(events.join(" "), "save save end end read read end end");
});
