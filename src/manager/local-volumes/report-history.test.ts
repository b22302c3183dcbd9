/** Reports about copies with a history: losses, returns, rejoined hosts and stale copies. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { EncodedStoredRecord, Node, Task } from "../../shared/cluster/objects.ts";
import { decodeRecords } from "../../shared/cluster/volumes/record-format.ts";
import { putMarks } from "./move-marks.ts";
import { readReport, storedRecordsOf } from "./read-report.ts";
import {
  claimOf,
  databaseOn,
  earlierNodeOf,
  globalWriter,
  type HostInit,
  mountOf,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
  taskOf,
} from "./testing/stored-copies.ts";
import { locationOf } from "./volume-claims.ts";

type Fields = Partial<EncodedStoredRecord>;

const SERVICE = databaseOn(mountOf("data"));
const CLAIMED = { volumeClaims: [claimOf("data")] };
const UNREPORTED = { unreported: { revision: 1, exemptions: [] } };
const FORGOTTEN = { spareCopies: [{ volume: "data", state: "forgotten" }] } as const;
const AWAY = { isMissing: true } as const;
const DELETED = { ...AWAY, isDeleted: true } as const;

/** db.1 has last written the copy in this turn. */
const written = (turn: number, fields: Fields = {}) =>
  recordOf("data", [replicaWriter(turn)], { generation: `g${turn}`, ...fields });

const LOSSES: readonly (readonly [
  string,
  readonly EncodedStoredRecord[],
  EncodedStoredRecord,
  HostInit,
  string?,
])[] = [
  ["a claimed copy that is deleted", [written(5)], written(5, DELETED), CLAIMED, "open"],
  ["an unclaimed copy that is deleted", [written(5)], written(5, DELETED), {}],
  [
    "a deleted copy of a global service and a removed one",
    [],
    written(5, {
      ...DELETED,
      writers: [globalWriter(4, { serviceID: "removed" }), globalWriter(5)],
    }),
    {},
    "open",
  ],
  [
    "a copy that was deleted before its service came back",
    [written(5, DELETED)],
    written(5, DELETED),
    CLAIMED,
  ],
  [
    "a copy that returns after it was given up",
    [written(5, { ...AWAY, loss: "accepted" })],
    written(5),
    {},
    "accepted",
  ],
  ["such a copy after another start", [written(5, { ...AWAY, loss: "accepted" })], written(6), {}],
  [
    "a lost copy beside its successor",
    [written(5, { ...DELETED, loss: "accepted" }), written(6)],
    written(5, DELETED),
    CLAIMED,
    "accepted",
  ],
  [
    "a copy beside another one that was given up",
    [written(5, { ...AWAY, loss: "accepted", identity: "other" })],
    written(5, AWAY),
    CLAIMED,
    "open",
  ],
  [
    "a copy beside another volume that was given up",
    [written(5, { ...AWAY, loss: "accepted", volume: "other" })],
    written(5, AWAY),
    CLAIMED,
    "open",
  ],
  [
    "a copy in another directory than the one that was given up",
    [written(5, { ...AWAY, loss: "accepted", directory: "a" })],
    written(6, { ...AWAY, directory: "b" }),
    CLAIMED,
    "open",
  ],
];

for (const [what, stored, reported, init, expected] of LOSSES) {
  test(`the loss of ${what} is ${expected ?? "none"}`, () => {
    const before = nodeWith("n1", stored, init);
    const [record] = storedRecordsOf(
      storeWith([before], [SERVICE]),
      before,
      decodeRecords([reported]),
    );
    assert.equal(record?.loss, expected);
  });
}

interface Report {
  /** The stored record of n1, and its reported one. */
  readonly stored?: EncodedStoredRecord;
  readonly reported: EncodedStoredRecord;
  readonly n1?: HostInit;
  readonly others?: readonly Node[];
  /** The nodes whose copies are stale. */
  readonly stale?: readonly string[];
  readonly tasks?: readonly Task[];
}

function changesOf({
  stored,
  reported,
  n1,
  others = [],
  stale = [],
  tasks,
}: Report): readonly string[] {
  const node = nodeWith("n1", [reported], n1);
  const nodes = [node, ...others];
  const tx = storeWith(nodes, [SERVICE], tasks);
  const places = nodes.filter(({ id }) => stale.includes(id)).map(locationOf);
  putMarks(
    tx,
    places.map((place) => ({ volume: "data", place, state: "stale", moveID: "move" })),
  );
  return readReport(tx, nodeWith("n1", stored && [stored], n1), node).map((each) => {
    if (each.kind === "move") return `move ${each.from.id} ${each.to.id}`;
    return each.kind === "distrust" ? each.kind : `${each.kind} ${each.nodeID}`;
  });
}

const HOME = nodeWith("n2", [written(7)], CLAIMED);
const OWN_TASK = [taskOf(SERVICE, { id: "t8", nodeID: "n1" })];
const OF_GLOBAL = written(5, { writers: [globalWriter(5)] });
const TWO_WRITERS = [replicaWriter(5), replicaWriter(6, { slot: 2 })];
const successor = (fields: Fields = {}, init = {}) =>
  nodeWith("n2", [written(7, { continues: ["g5"], ...fields })], init);
const SENT = { stored: written(5), reported: written(5, { isSent: true }), n1: CLAIMED };

const REPORTS: readonly (readonly [string, Report, ...string[]])[] = [
  [
    "a known copy beside the claimed one",
    { stored: written(5), reported: written(5), others: [HOME] },
  ],
  [
    "a copy that returns with its disk",
    { stored: written(5, AWAY), reported: written(5), others: [HOME] },
    "diverge n1",
  ],
  [
    "a copy that stays away",
    { stored: written(5, AWAY), reported: written(5, AWAY), others: [HOME] },
  ],
  [
    "a copy that returns after it was given up",
    { stored: written(5, AWAY), reported: written(5, { loss: "accepted" }), others: [HOME] },
  ],
  [
    "a second replica's start beside a known writer",
    { stored: written(5), reported: written(6, { writers: TWO_WRITERS }), others: [HOME] },
    "claim n1",
  ],
  [
    "a start of the store's own task",
    { reported: written(8), others: [HOME], tasks: OWN_TASK, n1: UNREPORTED },
  ],
  [
    "a start of the store's own task on a stale copy",
    { reported: written(8), others: [HOME], tasks: OWN_TASK, stale: ["n1"] },
    "claim n1",
  ],
  [
    "an unknown writer beside a known one after a restore",
    {
      stored: written(5),
      reported: written(6, { writers: TWO_WRITERS }),
      n1: { ...UNREPORTED, ...CLAIMED },
    },
    "distrust",
    "claim n1",
  ],
  ["a global service's start", { reported: OF_GLOBAL }],
  ["a job's start", { reported: written(5, { writers: [replicaWriter(5, { slot: 0 })] }) }],
  [
    "a rejoined host with its copy",
    {
      reported: OF_GLOBAL,
      others: [earlierNodeOf("n1", [written(1, { volume: "other" }), OF_GLOBAL])],
    },
    "give up old",
  ],
  [
    "a rejoined host with a user's files",
    {
      reported: { ...OF_GLOBAL, identity: "new", providedAtMs: 1 },
      others: [earlierNodeOf("n1", [OF_GLOBAL])],
    },
    "give up old",
  ],
  [
    "a rejoined host with another volume",
    { reported: { ...OF_GLOBAL, identity: "new" }, others: [earlierNodeOf("n1", [OF_GLOBAL])] },
  ],
  [
    "a rejoined host without its disk",
    { reported: { ...OF_GLOBAL, directory: "below" }, others: [earlierNodeOf("n1", [OF_GLOBAL])] },
  ],
  ["a move's source", { ...SENT, others: [successor()] }, "move n1 n2"],
  [
    "the source of a move whose target is given up",
    { ...SENT, others: [successor({}, FORGOTTEN)] },
  ],
  [
    "the source of a move whose lost target is given up",
    { ...SENT, others: [successor({ ...AWAY, loss: "accepted" })] },
  ],
  [
    "the source of a known move",
    { ...SENT, n1: {}, others: [successor({}, CLAIMED)], stale: ["n1"] },
  ],
  ["the source of a move whose target is stale", { ...SENT, others: [successor()], stale: ["n2"] }],
  [
    "a later start beside a stale copy",
    {
      stored: written(5),
      reported: written(6),
      n1: CLAIMED,
      others: [nodeWith("n2", [written(3)])],
      stale: ["n2"],
    },
  ],
  [
    "an unknown move after a restore, beside a stale copy",
    {
      ...SENT,
      n1: { ...CLAIMED, ...UNREPORTED },
      others: [nodeWith("n2", [written(3)])],
      stale: ["n2"],
    },
    "distrust",
    "diverge n2",
  ],
  [
    "a snapshot from before two moves",
    {
      stored: written(9),
      reported: written(2),
      n1: CLAIMED,
      others: [
        nodeWith("n2", [written(6)]),
        nodeWith("n3", [written(4)]),
        nodeWith("n4", [written(8)]),
        nodeWith("n5"),
      ],
      stale: ["n2", "n3", "n5"],
    },
    "claim n3",
    "claim n2",
  ],
];

for (const [what, report, ...expected] of REPORTS) {
  test(`the report of ${what} changes ${expected.join(", ") || "nothing"}`, () => {
    assert.deepEqual(changesOf(report), expected);
  });
}

test("a joining host's copy is given up only if a connected node has all of its writes", () => {
  const isGivenUp = (
    reported: EncodedStoredRecord,
    original: Node,
    tasks: readonly Task[] = [],
  ) => {
    const node = nodeWith("n1", [reported]);
    const { description: _, ...joining } = nodeWith("n1");
    const changes = readReport(storeWith([node, original], [SERVICE], tasks), joining, node);
    return changes.some(({ kind }) => kind === "give up");
  };
  const both = written(6, { writers: TWO_WRITERS });
  assert.ok(isGivenUp(written(5), nodeWith("n2", [both])));
  assert.ok(isGivenUp(written(5), HOME, [taskOf(SERVICE, { id: "t5", nodeID: "n2" })]));
  assert.ok(!isGivenUp(both, nodeWith("n2", [written(5)])));
  assert.ok(!isGivenUp(written(5), nodeWith("n2", [both], { state: "down" })));
});
