import assert from "node:assert/strict";
import { test } from "node:test";
import type { CopyWriter, Node, Service, Task } from "../../shared/cluster/objects.ts";
import { awaitedFormerCopiesOf, formerCopiesOf, lackOf } from "./former-copies.ts";
import {
  claimOf,
  databaseOn,
  earlierNodeOf,
  globalWriter,
  mountOf,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
  taskOf,
} from "./testing/stored-copies.ts";

const RENAMED = databaseOn(mountOf("rows"));
const GLOBAL = databaseOn(mountOf("rows"), { global: true });
/** The global service keeps its volume, and a constraint sends it to n2. */
const SENT = databaseOn(mountOf("data"), { global: true, constraints: ["node.id==n2"] });
const CLAIMED = { volumeClaims: [claimOf("data")] };
const FORGOTTEN = { spareCopies: [{ volume: "data", state: "forgotten" }] } as const;

const data = (writer: CopyWriter, fields = {}) => recordOf("data", [writer], fields);
const rows = (writer: CopyWriter, fields = {}) => recordOf("rows", [writer], fields);

/** Each as "data n1 unused", for the service's next task on n2. */
function formersOf(
  service: Service,
  nodes: readonly Node[],
  tasks: readonly Task[] = [],
  find = formerCopiesOf,
): readonly string[] {
  const task = taskOf(service, { nodeID: "n2", state: "new" });
  const formers = find(storeWith(nodes, [service], tasks), task);
  return formers.map(({ volume, node, start }) => `${volume} ${node.id} ${start}`);
}

/** db.1 has written `data` in turn 5. */
const WRITTEN = data(replicaWriter(5), { directory: "first" });

for (const [what, nodes, ...expected] of [
  ["has never started", [nodeWith("n1", [WRITTEN], CLAIMED)], "data n1 unused"],
  ["has found files", [nodeWith("n1", [WRITTEN, rows(replicaWriter(6))], CLAIMED)]],
  [
    "has found no files",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(6, { emptyTurn: 6 }))], CLAIMED)],
    "data n1 empty",
  ],
  [
    "was empty only before the old one's last start",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(6, { emptyTurn: 2 }))], CLAIMED)],
  ],
  [
    "has only earlier files",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(4), { directory: "second" })], CLAIMED)],
    "data n1 earlier",
  ],
  [
    "binds the same device",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(4), { directory: "first" })], CLAIMED)],
  ],
  [
    "has earlier files on another node",
    [
      nodeWith("n1", [WRITTEN], CLAIMED),
      nodeWith("n2", [rows(replicaWriter(4), { directory: "first" })]),
    ],
    "data n1 earlier",
  ],
  [
    "has later files on one node, and earlier ones on another",
    [
      nodeWith("n1", [WRITTEN, rows(replicaWriter(6))], CLAIMED),
      nodeWith("n2", [rows(replicaWriter(4))]),
    ],
  ],
  [
    "has lost the files that it had found",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(6), { isMissing: true })], CLAIMED)],
    "data n1 unused",
  ],
  [
    "has the files of another replica",
    [nodeWith("n1", [WRITTEN, rows(replicaWriter(6, { slot: 2 }))], CLAIMED)],
    "data n1 unused",
  ],
] as const) {
  test(`a replica has ${expected.length} former copies if its new source ${what}`, () => {
    assert.deepEqual(formersOf(RENAMED, nodes), expected);
  });
}

test("a copy without files or without a claim is no former one", () => {
  for (const node of [
    nodeWith("n1", [{ ...WRITTEN, content: "none" }], CLAIMED),
    nodeWith("n1", [WRITTEN], { ...CLAIMED, description: { localVolumes: [] } }),
    nodeWith("n1", [WRITTEN]),
  ])
    assert.deepEqual(formersOf(RENAMED, [node]), []);
});

test("a former copy may lie in a subdirectory whose name begins with two dots", () => {
  const node = nodeWith("n1", [data(replicaWriter(5, { target: "/data/..rows" }))], CLAIMED);
  assert.deepEqual(formersOf(RENAMED, [node]), ["data n1 unused"]);
});

test("only a task that stays waits for a former copy, and only until its first start", () => {
  const awaited = (service: Service, ...records: ReturnType<typeof rows>[]) =>
    formersOf(service, [nodeWith("n1", [WRITTEN, ...records], CLAIMED)], [], awaitedFormerCopiesOf);
  const leaving = databaseOn(mountOf("rows"), { spec: { labels: { "weft.volumes": "leave" } } });
  assert.deepEqual(awaited(RENAMED), ["data n1 unused"]);
  assert.deepEqual(awaited(leaving), []);
  assert.deepEqual(awaited(RENAMED, rows(replicaWriter(6, { emptyTurn: 6 }))), []);
});

const OF_GLOBAL = data(globalWriter(5));
const { target: _, ...WITHOUT_TARGET } = globalWriter(5);
const [N1, N2] = [nodeWith("n1", [OF_GLOBAL]), nodeWith("n2")];

for (const [what, service, nodes, ...expected] of [
  ["its own node's renamed volume", GLOBAL, [nodeWith("n2", [OF_GLOBAL])], "data n2 unused"],
  [
    "its own node's renamed volume, although another node has the new one",
    GLOBAL,
    [nodeWith("n1", [rows(globalWriter(6))]), nodeWith("n2", [OF_GLOBAL])],
    "data n2 unused",
  ],
  [
    "a renamed volume whose successor had files",
    GLOBAL,
    [nodeWith("n2", [OF_GLOBAL, rows(globalWriter(6))])],
  ],
  ["a renamed volume that a user has given up", GLOBAL, [nodeWith("n2", [OF_GLOBAL], FORGOTTEN)]],
  [
    "a renamed volume on shared storage",
    GLOBAL,
    [nodeWith("n2", [{ ...OF_GLOBAL, isShared: true }])],
  ],
  ["the renamed volume of another node that keeps its task", GLOBAL, [N1, N2]],
  ["the volume that it mounts", SENT, [nodeWith("n2", [OF_GLOBAL])]],
  ["the volume of an excluded node", SENT, [N1, N2], "data n1 unused"],
  [
    "the volume of an excluded node, in a record without a path",
    SENT,
    [nodeWith("n1", [data(WITHOUT_TARGET)]), N2],
    "data n1 unused",
  ],
  ["another volume, in a record without a path", GLOBAL, [nodeWith("n2", [data(WITHOUT_TARGET)])]],
  ["the volume of its host's earlier node", SENT, [earlierNodeOf("n2", [OF_GLOBAL]), N2]],
] as const) {
  test(`a global task ${expected.length > 0 ? "lacks" : "does not lack"} ${what}`, () => {
    assert.deepEqual(formersOf(service, nodes), expected);
  });
}

test("a global task's own files are outdated only if it had ended before the excluded node's task ran", () => {
  const at = (minute: number) => new Date(minute * 60_000).toISOString();
  const nodes = [N1, nodeWith("n2", [data(globalWriter(4))])];
  const onN1 = taskOf(SENT, {
    id: "t5",
    nodeID: "n1",
    createdAt: at(10),
    status: { state: "shutdown", timestamp: at(30) },
  });
  const after = (state: "shutdown" | "running", minute: number) => {
    const own = taskOf(SENT, { id: "t4", nodeID: "n2", status: { state, timestamp: at(minute) } });
    return formersOf(SENT, nodes, [own, onN1]);
  };
  for (const minute of [5, 20]) assert.deepEqual(after("shutdown", minute), ["data n1 earlier"]);
  assert.deepEqual(after("shutdown", 29.5), [], "both have stopped in one update");
  assert.deepEqual(after("running", 5), []);
  assert.deepEqual(formersOf(SENT, nodes, [onN1]), []);
});

function lacksOf(service: Service, nodes: readonly Node[]) {
  const [snapshot, task] = [storeWith(nodes, [service]), taskOf(service, { nodeID: "n2" })];
  return formerCopiesOf(snapshot, task).map((former) => lackOf(snapshot, task, former) ?? "none");
}

test("a global task needs the files on its own node", () => {
  assert.deepEqual(lacksOf(SENT, [N1, nodeWith("n2", [], { filled: ["data"] })]), ["none"]);
  const nodes = [nodeWith("n1", [], { filled: ["rows"] }), nodeWith("n2", [OF_GLOBAL])];
  assert.deepEqual(lacksOf(GLOBAL, nodes), ["empty"]);
});

test("the files in another replica's bind mount do not make a replica's own ambiguous", () => {
  const service = databaseOn(mountOf("/srv"));
  const home = nodeWith("n1", [WRITTEN], { ...CLAIMED, filled: ["/srv"] });
  const beside = (init = {}) =>
    lacksOf(service, [home, nodeWith("n2", [], { filled: ["/srv"], ...init })]);
  assert.deepEqual(beside(), ["several"]);
  assert.deepEqual(beside({ volumeClaims: [claimOf("data", { slot: 2 })] }), ["none"]);
});
