/** The places of tasks with several volumes, bound devices and other writers. rules.test.ts has the plain cases. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, Node, Service } from "../../shared/cluster/objects.ts";
import { makeService } from "../../shared/cluster/testing/factories.ts";
import { COMPOSE_SERVICE_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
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
];

for (const [what, service, nodes, expected] of ROWS) {
  test(`a task's place is "${expected}" if ${what}`, () => {
    const services = service.id === "db" ? [service] : [databaseOn(DATA, { replicas: 2 }), service];
    const place = placeOf(storeWith(nodes, services), taskOf(service, { state: "pending" }));
    if (place.kind === "run") {
      const time = Number.isFinite(place.waitMs) ? `${place.waitMs / 1_000} s` : "ever";
      assert.equal(`${place.nodes.map(({ id }) => id).join()} for ${time}`, expected);
    } else
      assert.equal("copy" in place ? `${place.reason} ${place.copy.volume}` : place.kind, expected);
  });
}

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
