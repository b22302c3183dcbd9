/** The places of tasks with several volumes, bound devices and other writers. rules.test.ts has the plain cases. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type {
  Cluster,
  Mount,
  Node,
  Service,
  Task,
  VolumeMove,
  VolumePlace,
} from "../../shared/cluster/objects.ts";
import {
  makeCluster,
  makeService,
  makeTask,
  type TaskInit,
} from "../../shared/cluster/testing/factories.ts";
import { COMPOSE_SERVICE_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import type { Snapshot } from "../store/store.ts";
import { linkedVolumesOf } from "./linked-volumes.ts";
import { placeOf } from "./task-place.ts";
import {
  claimOf,
  databaseOn,
  mountOf,
  nodeWith,
  recordOf,
  replicaWriter,
  storeWith,
  taskOf,
} from "./testing/stored-copies.ts";

const DATA = mountOf("data");
const LOGS: Mount = { ...mountOf("logs"), target: "/logs" };
const onDevice = (mount: Mount): Mount => ({
  ...mount,
  volumeOptions: { driverConfig: { name: "local", options: { o: "bind", device: "/disk" } } },
});
const mounting = (mounts: readonly Mount[], name = "db", labels = {}) =>
  makeService({
    id: name,
    name,
    task: { containerSpec: { image: name, mounts } },
    spec: { labels },
  });

const BOTH = [claimOf("data"), claimOf("logs")];
const [N1, N2] = [nodeWith("n1", [], { volumeClaims: [claimOf("data")] }), nodeWith("n2")];
const home = (id: string, init = {}) =>
  nodeWith(id, [recordOf("data", [replicaWriter(1)])], {
    volumeClaims: [claimOf("data")],
    ...init,
  });
const SECOND = home("n2", { volumeClaims: [claimOf("data", { slot: 2 })] });
const READER = mounting([{ ...DATA, readOnly: true }], "reader");
const LIMITED = mounting([DATA], "db", { "weft.failover.after": "1m" });
const deleted = (volume: string) =>
  recordOf(volume, [replicaWriter(1)], { isMissing: true, isDeleted: true, loss: "open" });

function placeIn(snapshot: Snapshot, service: Service, init: TaskInit = {}): string {
  const place = placeOf(snapshot, taskOf(service, { state: "pending", ...init }));
  if (place.kind === "free") return "free";
  if (place.kind === "wait")
    return `${place.reason} ${"copy" in place ? place.copy.volume : place.move.id}`;
  const time = Number.isFinite(place.waitMs) ? `${place.waitMs / 1_000} s` : "ever";
  return `${place.nodes.map(({ id }) => id).join()} for ${time}`;
}

const LEAVING = mounting([DATA], "db", { "weft.volumes": "leave" });
const REBOOTING = { state: "down", description: { isShuttingDown: true } } as const;

const ROWS: readonly (readonly [string, Service, readonly Node[], string])[] = [
  ["its removed volume has bound a device", mounting([onDevice(DATA)]), [N1, N2], "n1 for ever"],
  [
    "only one of its removed volumes has bound a device",
    mounting([onDevice(DATA), LOGS]),
    [nodeWith("n1", [], { volumeClaims: BOTH }), N2],
    "missing logs",
  ],
  [
    "its new volume binds a device",
    mounting([onDevice(mountOf("rows"))]),
    [home("n1"), N2],
    "n1 for ever",
  ],
  [
    "its new volume has files on another node",
    databaseOn(mountOf("rows")),
    [home("n1"), nodeWith("n2", [], { filled: ["rows"] })],
    "n2 for ever",
  ],
  ["its copy is gone, and another replica has one", databaseOn(DATA), [N1, SECOND], "missing data"],
  [
    "its second volume is gone",
    mounting([DATA, LOGS]),
    [home("n1", { volumeClaims: BOTH }), N2],
    "missing logs",
  ],
  ["it reads a volume whose writer has lost it", READER, [N1, N2], "missing data"],
  ["it reads a volume that one of two writers has lost", READER, [N1, SECOND], "n2 for ever"],
  [
    "it is new, and another replica has lost its copy",
    databaseOn(DATA),
    [nodeWith("n1", [], { volumeClaims: [claimOf("data", { slot: 2 })] }), N2],
    "free",
  ],
  [
    "a user has deleted both its volumes, and has brought one to another node",
    mounting([DATA, LOGS]),
    [
      nodeWith("n1", [deleted("data"), deleted("logs")], { volumeClaims: BOTH }),
      nodeWith("n2", [], { filled: ["data"] }),
    ],
    "missing data",
  ],
  [
    "a user has deleted one of its volumes, and another node has both",
    mounting([DATA, LOGS]),
    [
      nodeWith("n1", [deleted("data")], { volumeClaims: BOTH, filled: ["logs"] }),
      nodeWith("n2", [], { filled: ["data", "logs"] }),
    ],
    "missing data",
  ],
  [
    "it limits its wait, and its node is down",
    LIMITED,
    [home("n1", { state: "down" }), N2],
    "n1 for 60 s",
  ],
  ["it limits its wait, and its node is ready", LIMITED, [home("n1"), N2], "n1 for ever"],
  [
    "it limits its wait, and its node is drained and down",
    LIMITED,
    [home("n1", { state: "down", availability: "drain" }), N2],
    "n1 for ever",
  ],
  [
    "it may leave, and its node is down",
    LEAVING,
    [home("n1", { state: "down" }), N2],
    "n1 for 30 s",
  ],
  ["it may leave, and its node reboots", LEAVING, [home("n1", REBOOTING), N2], "n1 for 600 s"],
  ["it limits its wait, and its node reboots", LIMITED, [home("n1", REBOOTING), N2], "n1 for 60 s"],
  [
    "it may leave, and its node is drained",
    LEAVING,
    [home("n1", { availability: "drain" }), N2],
    "n1 for 0 s",
  ],
  [
    "a node has only an empty volume",
    databaseOn(DATA),
    [nodeWith("n1", [], { empty: ["data"] }), N2],
    "n1 for 0 s",
  ],
  [
    "it limits its wait, and only one of two nodes with equal copies is down",
    LIMITED,
    [
      nodeWith("n1", [], { filled: ["data"], state: "down" }),
      nodeWith("n2", [], { filled: ["data"] }),
    ],
    "n1,n2 for ever",
  ],
];

for (const [what, service, nodes, expected] of ROWS) {
  test(`a task's place is "${expected}" if ${what}`, () => {
    const services = service.id === "db" ? [service] : [databaseOn(DATA, { replicas: 2 }), service];
    assert.equal(placeIn(storeWith(nodes, services), service), expected);
  });
}

/** Its stop may take 180 s: a minute each for its connections, for its process and for its node. */
const SLOW: TaskInit = {
  nodeID: "n1",
  spec: { containerSpec: { image: "web", stopGracePeriod: 60_000_000_000 } },
};
const STOPPING = makeTask({ ...SLOW, id: "slow", desiredState: "shutdown" });

test("a task that may leave waits for the slowest stop on its node, which may free its port", () => {
  const beside = (others: readonly Task[], node = {}) =>
    placeIn(storeWith([home("n1", node), N2], [LEAVING], others), LEAVING);
  const quick = (id: string) => makeTask({ id, nodeID: "n1", desiredState: "shutdown" });
  assert.equal(beside([quick("a"), STOPPING, quick("z")]), "n1 for 180 s");
  assert.equal(beside([makeTask(SLOW)]), "n1 for 30 s");
  assert.equal(beside([STOPPING], { state: "down" }), "n1 for 30 s");
  assert.equal(beside([STOPPING], { availability: "pause" }), "n1 for 30 s");
});

test("a replacement after a failover does not wait for the node a second time", () => {
  const replacement = (node: Node, others: readonly Task[] = []) =>
    placeIn(storeWith([node, N2], [LEAVING], others), LEAVING, {
      orchestration: { origin: "move" },
    });
  assert.equal(replacement(home("n1", { state: "down" })), "n1 for 0 s");
  assert.equal(replacement(home("n1"), [STOPPING]), "n1 for 180 s");
});

const at = (name: string) => ({ nodeID: name, name }) as VolumePlace;

function placeWith(
  fields: Partial<Cluster>,
  service: Service,
  nodes: readonly Node[],
  init: TaskInit = {},
): string {
  const tx = storeWith(nodes, [service]);
  tx.put("cluster", makeCluster({ ...tx.list("cluster")[0], ...fields }));
  return placeIn(tx, service, init);
}

test("a task waits while a move has frozen its own copy, even if it may leave", () => {
  const parts = { sender: "sender", receiver: "receiver", fetchers: [], secrets: [], network: "" };
  const move = { id: "m1", volumes: ["data"], from: at("n1"), to: at("n3"), renewals: 0, parts };
  const during = (phase: VolumeMove["phase"], service: Service, slot = 1) =>
    placeWith({ volumeMoves: [{ ...move, phase }] }, service, [home("n1"), SECOND], { slot });
  const service = databaseOn(DATA, { replicas: 2 });
  assert.equal(during("copying", service), "n1 for ever");
  assert.equal(during("stopping", service), "move m1");
  assert.equal(during("stopped", LEAVING), "move m1");
  assert.equal(during("stopped", service, 2), "n2 for ever");
});

test("a task does not start on its lost copy while a move fills it again", () => {
  const unusableCopies = [
    { volume: "data", place: at("n1"), state: "partial", moveID: "m1" },
  ] as const;
  assert.equal(placeWith({ unusableCopies }, databaseOn(DATA), [home("n1"), N2]), "missing data");
  assert.equal(placeWith({ unusableCopies }, mounting([onDevice(DATA)]), [N1, N2]), "missing data");
});

test("a Compose service is linked to the volumes in a chain of its own stack's services", () => {
  const ofStack = (stack: string) => ({
    "com.docker.stack.namespace": stack,
    [COMPOSE_SERVICE_LABEL]: "any",
  });
  const service = (name: string, sources: readonly string[], labels: object = ofStack("shop")) =>
    mounting(sources.map(mountOf), name, labels);
  const db = service("db", ["a", "{{.Task.Slot}}"]);
  const services = [
    db,
    service("first", ["a", "b"]),
    service("second", ["b", "/c"]),
    service("apart", ["d", "{{.Task.Slot}}"]),
    service("cache", ["a", "e"], { ...ofStack("shop"), "weft.failover.after": "0" }),
    service("foreign", ["a", "f"], ofStack("wiki")),
    service("plain", ["a", "g"], { "com.docker.stack.namespace": "shop" }),
  ];
  assert.deepEqual(linkedVolumesOf(storeWith([], services), taskOf(db)), ["b", "/c"]);
});
