import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, Node, Service, VolumeMove } from "../../shared/cluster/objects.ts";
import { findCluster } from "../store/queries/finders.ts";
import { closedCopyOn, withRequiredVolumes } from "./closed-copies.ts";
import { putMarks } from "./move-marks.ts";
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
import { locationOf } from "./volume-claims.ts";

const DATA = mountOf("data");
const DEVICE: Mount = {
  ...DATA,
  volumeOptions: { driverConfig: { name: "local", options: { o: "bind", device: "/disk" } } },
};
const [REPLICA, GLOBAL] = [databaseOn(DATA), databaseOn(DATA, { global: true })];
const labelled = (labels: Record<string, string>) => databaseOn(DATA, { spec: { labels } });

const claiming = (volume: string, init = {}) =>
  nodeWith("n1", [], { volumeClaims: [claimOf(volume)], ...init });
const ofGlobal = (id: string, fields = {}, init = {}) =>
  nodeWith(id, [recordOf("data", [globalWriter(1)], fields)], init);
const sharing = (id: string, fields = {}) =>
  nodeWith(id, [recordOf("data", [replicaWriter(1)], { isShared: true, ...fields })]);
const earlierNode = (fields = {}) =>
  earlierNodeOf("n1", [recordOf("data", [globalWriter(1)], fields)]);
const N1 = nodeWith("n1");
const LOST = { isMissing: true, loss: "open" } as const;

/** The first node would get the task. `closed`: the scheduler does not choose that node. */
const ROWS: readonly (readonly [string, Service, readonly [Node, ...Node[]], ...string[]])[] = [
  ["a new volume", REPLICA, [N1]],
  ["a claimed volume", REPLICA, [claiming("data", { filled: ["data"] })], "volume", "files"],
  ["a claimed volume that is gone", REPLICA, [claiming("data")], "volume", "files", "closed"],
  [
    "a claimed volume that is gone, with leave",
    labelled({ "weft.volumes": "leave" }),
    [claiming("data")],
  ],
  [
    "a removed service's volume",
    REPLICA,
    [claiming("data", { volumeClaims: [claimOf("data", { service: "removed" })] })],
  ],
  [
    "a claimed bind mount",
    databaseOn(mountOf("/srv")),
    [claiming("/srv", { filled: ["/srv"] })],
    "files",
  ],
  ["a removed volume that binds a device", databaseOn(DEVICE), [claiming("data")], "files"],
  [
    "the successor of a former copy",
    databaseOn(mountOf("rows")),
    [
      nodeWith("n1", [recordOf("data", [replicaWriter(1)])], {
        volumeClaims: [claimOf("data")],
        filled: ["rows"],
      }),
    ],
    "volume",
    "files",
  ],
  [
    "a replica's record without a claim",
    REPLICA,
    [ofGlobal("n1", { writers: [replicaWriter(1)] })],
  ],
  ["a global service's volume", GLOBAL, [ofGlobal("n1")], "volume", "files"],
  [
    "a global service's volume with another writer",
    GLOBAL,
    [ofGlobal("n1", { writers: [replicaWriter(1, { service: "other" }), globalWriter(2)] })],
    "volume",
    "files",
  ],
  ["a global service's blank volume", GLOBAL, [ofGlobal("n1", { content: "none" })]],
  [
    "a new volume beside a global service's other one",
    GLOBAL,
    [ofGlobal("n1", { volume: "logs", writers: [globalWriter(1, { target: "/logs" })] })],
  ],
  ["a reinstalled host's volume", GLOBAL, [N1, earlierNode()], "volume", "files", "closed"],
  ["a reinstalled host's volume that is given up", GLOBAL, [N1, earlierNode({ loss: "accepted" })]],
  ["a volume that another node has on shared storage", REPLICA, [N1, sharing("n2")], "share"],
  [
    "an empty directory in place of shared storage",
    REPLICA,
    [nodeWith("n1", [], { empty: ["data"] }), sharing("n2")],
    "share",
    "closed",
  ],
  [
    "shared storage beside the node's other copies",
    REPLICA,
    [nodeWith("n1", [recordOf("logs", [replicaWriter(1, { target: "/logs" })])]), sharing("n2")],
    "share",
  ],
  [
    "its own copy, although another node has shared storage",
    REPLICA,
    [ofGlobal("n1", { writers: [replicaWriter(2)] }), sharing("n2")],
  ],
  [
    "another service's shared storage",
    REPLICA,
    [N1, sharing("n2", { writers: [replicaWriter(1, { service: "other" })] })],
  ],
  [
    "shared storage with two services",
    REPLICA,
    [N1, sharing("n2", { writers: [replicaWriter(1, { service: "other" }), replicaWriter(2)] })],
    "share",
  ],
  ["a cache on shared storage", labelled({ "weft.failover.after": "0" }), [N1, sharing("n2")]],
  ["a global service's lost share", GLOBAL, [ofGlobal("n1", { isShared: true, ...LOST })], "share"],
  [
    "a global service whose other node has shared storage",
    GLOBAL,
    [N1, ofGlobal("n2", { isShared: true })],
  ],
];

for (const [what, service, nodes, ...expected] of ROWS) {
  test(`the checks before a start on ${what}: ${expected.join(", ") || "none"}`, () => {
    const [snapshot, task] = [storeWith(nodes, [service]), taskOf(service, { nodeID: "n1" })];
    const checked = withRequiredVolumes(snapshot, task, nodes[0]);
    const checks = Object.entries({
      volume: checked.requiredVolumes,
      files: checked.requiredFiles,
      share: checked.requiredShares,
      closed: closedCopyOn(snapshot, task, nodes[0]),
    });
    assert.deepEqual(
      checks.flatMap(([name, value]) => (value ? name : [])),
      expected,
    );
  });
}

test("a task of 'weft run' may start on the lost volume that it restores", () => {
  const node = claiming("data");
  const { serviceID, serviceAnnotations } = taskOf(REPLICA);
  const stateFor = (restores: readonly string[]) => {
    const task = taskOf(REPLICA, { oneOff: { serviceID, serviceAnnotations, slot: 1, restores } });
    return closedCopyOn(storeWith([node], [REPLICA]), task, node)?.state;
  };
  assert.deepEqual([stateFor([]), stateFor(["data"])], ["missing", undefined]);
});

/** A move from the node to n2. */
function moving(node: Node, phase: VolumeMove["phase"]) {
  const target = nodeWith("n2", [], { filled: ["data"] });
  const tx = storeWith([node, target], [REPLICA]);
  const parts = { sender: "sender", receiver: "receiver", fetchers: [], secrets: [], network: "" };
  const route = { volumes: ["data"], from: locationOf(node), to: locationOf(target) };
  const volumeMoves = [{ ...route, id: "move", phase, renewals: 0, parts }];
  tx.put("cluster", { ...(findCluster(tx) ?? assert.fail()), volumeMoves });
  putMarks(tx, [{ volume: "data", place: route.to, state: "partial", moveID: "move" }]);
  const stateFor = (serviceID: string, on: Node) =>
    closedCopyOn(tx, taskOf(REPLICA, { serviceID }), on)?.state;
  return { stateFor, target };
}

test("only the tasks of a move may use its frozen source and its partial target", () => {
  const source = claiming("data", { filled: ["data"] });
  const { stateFor, target } = moving(source, "stopped");
  assert.deepEqual([stateFor("db", source), stateFor("db", target)], ["moving", "partial"]);
  assert.deepEqual(
    [stateFor("sender", source), stateFor("receiver", target)],
    [undefined, undefined],
  );
});

test("the sender of a move sends no volume that is gone, and no claimed one that is empty", () => {
  const unclaimed = nodeWith("n1", [], { empty: ["data"] });
  const states = [N1, claiming("data", { empty: ["data"] }), unclaimed].map((source) =>
    moving(source, "stopped").stateFor("sender", source),
  );
  assert.deepEqual(states, ["missing", "missing", undefined]);
});
