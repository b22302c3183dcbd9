/** One row for each rule of README.md's table. In the store, db.1 has written its copy on n1 with the task `a`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { NODE_FEATURES } from "../../shared/cluster/nodes/node-features.ts";
import type { EncodedRecord, Node } from "../../shared/cluster/objects.ts";
import { decodeRecords, encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import { deploy, stayingCluster } from "../orchestrator/testing/volume-clusters.ts";
import { findNode } from "../store/queries/finders.ts";
import type { Transaction } from "../store/store.ts";
import { trialOn } from "../store/trial.ts";
import { putMarks } from "./move-marks.ts";
import { readReport, storedRecordsOf } from "./read-report.ts";
import { locationOf } from "./volume-claims.ts";

function written(
  generation: string,
  turn: number,
  rest: Partial<EncodedRecord> = {},
): EncodedRecord {
  const writers = [{ service: "db", slot: 1, serviceID: "db", taskID: generation, turn }];
  const copy = { volume: "data", identity: "copy", disk: "disk" };
  return { ...copy, generation, continues: [], writers, ...rest };
}

function change(tx: Transaction, id: string, fields: Partial<Node>): Node {
  const node = findNode(tx, id);
  const description = { ...node.description, features: NODE_FEATURES, localVolumes: ["data"] };
  tx.put("node", { ...node, description, ...fields } as Node);
  return findNode(tx, id);
}

const UNREPORTED = { revision: 1, exemptions: [] };
/** Later than the replica's first start. */
const LATELY = Number.MAX_SAFE_INTEGER;

const STORES = {
  usual: () => {},
  "n1 is excluded": (tx) => {
    const service = tx.get("service", "db") ?? assert.fail();
    const placement = { constraints: ["node.id==n2"] };
    const taskTemplate = { ...service.spec.taskTemplate, placement };
    tx.put("service", { ...service, spec: { ...service.spec, taskTemplate } });
  },
  "n1's copy is deleted": (tx) => {
    const copyRecords = [written("a", 5, { isMissing: true, isDeleted: true })];
    const node = change(tx, "n1", { copyRecords });
    tx.put("node", { ...node, description: { ...node.description, localVolumes: [] } } as Node);
  },
  "n2 is unreported": (tx) => void change(tx, "n2", { unreported: UNREPORTED }),
  "the wait for n2 was ended": (tx) =>
    void change(tx, "n2", { unreported: { ...UNREPORTED, exemptions: [{ volume: "data" }] } }),
  "n2 is given up": (tx) =>
    void change(tx, "n2", {
      copyRecords: [written("b", 2)],
      spareCopies: [{ volume: "data", state: "forgotten" }],
    }),
  "n2 is stale": (tx) => {
    const place = locationOf(change(tx, "n2", { copyRecords: [written("b", 3)] }));
    putMarks(tx, [{ volume: "data", place, state: "stale", moveID: "move" }]);
  },
} satisfies Record<string, (tx: Transaction) => void>;

const ROWS: readonly [string, keyof typeof STORES, string, EncodedRecord, ...string[]][] = [
  ["an unchanged record", "usual", "n1", written("a", 5)],
  ["a new writer on the claimed copy", "usual", "n1", written("b", 6)],
  ["a later writer elsewhere", "usual", "n2", written("b", 6), "claim n2"],
  ["a writer with an equal turn", "usual", "n2", written("b", 5), "claim n2"],
  ["an earlier writer elsewhere", "usual", "n2", written("b", 4), "diverge n2"],
  ["a writer that left no files", "usual", "n2", written("b", 6, { content: "none" })],
  ["a writer on shared storage", "usual", "n2", written("b", 6, { isShared: true })],
  ["a writer of a bind mount", "usual", "n2", written("b", 6, { volume: "/data" }), "claim n2"],
  ["a later writer", "n2 is unreported", "n2", written("b", 6), "distrust", "claim n2"],
  ["a later writer", "the wait for n2 was ended", "n2", written("b", 6), "distrust", "diverge n2"],
  ["an earlier writer", "n2 is given up", "n2", written("c", 1)],
  ["a later writer", "n2 is given up", "n2", written("c", 6), "claim n2"],
  ["a joining host's writer", "usual", "joining", written("b", 9), "diverge n2"],
  ["a joining clone", "usual", "joining", written("a", 5), "give up n2"],
  ["a move", "usual", "n2", written("b", 6, { continues: ["a"] }), "claim n2", "move n1 n2"],
  [
    "a move that went on",
    "usual",
    "n2",
    written("b", 6, { continues: ["a"], isSent: true }),
    "claim n2",
  ],
  ["a snapshot from before a move", "n2 is stale", "n1", written("z", 2), "claim n2"],
  ["a snapshot from after a move", "n2 is stale", "n1", written("z", 4), "diverge n2"],
  [
    "a user's files",
    "n1 is excluded",
    "n2",
    written("b", 6, { providedAtMs: LATELY }),
    "hand over n2",
  ],
  [
    "a user's files",
    "n1's copy is deleted",
    "n2",
    written("b", 6, { providedAtMs: LATELY }),
    "hand over n2",
  ],
  ["a user's files", "usual", "n2", written("b", 6, { providedAtMs: LATELY }), "claim n2"],
  [
    "files older than the replica",
    "n1 is excluded",
    "n2",
    written("b", 6, { providedAtMs: -1 }),
    "claim n2",
  ],
];

test("each report has its changes", async (t) => {
  await using cluster = await stayingCluster(["n1", "n2"]);
  await deploy(cluster, "db");
  for (const [what, store, reporter, record, ...expected] of ROWS) {
    await t.test(`${what}, store: ${store}`, () => {
      const tx = trialOn(cluster.store.view());
      change(tx, "n1", { copyRecords: [written("a", 5)] });
      STORES[store](tx);
      const known = findNode(tx, reporter === "joining" ? "n2" : reporter);
      const { description: _, ...joining } = known;
      const before = reporter === "joining" ? joining : known;
      const node = change(tx, before.id, {
        copyRecords: storedRecordsOf(tx, before, decodeRecords([record])).map(encodeRecord),
      });
      const changes = readReport(tx, before, node).map((each) => {
        if (each.kind === "move") return `move ${each.from.id} ${each.to.id}`;
        return each.kind === "distrust" ? each.kind : `${each.kind} ${each.nodeID}`;
      });
      assert.deepEqual(changes, expected);
    });
  }
});

test("only a copy that has had files is a loss", async () => {
  await using cluster = await stayingCluster(["n1"]);
  await deploy(cluster, "db");
  const snapshot = cluster.store.view();
  const lossOf = (fields: Partial<EncodedRecord>) =>
    storedRecordsOf(
      snapshot,
      findNode(snapshot, "n1"),
      decodeRecords([written("a", 5, { isMissing: true, ...fields })]),
    )[0]?.loss;
  const cases = [{}, { content: "files" }, { content: "none" }, { isReplaced: true }] as const;
  assert.deepEqual(cases.map(lossOf), ["open", "open", undefined, undefined]);
});
