import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { networkNames } from "../../node/agent/mesh/answered-names.ts";
import { correctedMesh, type EndpointOverrides } from "../../node/agent/mesh/corrected-mesh.ts";
import type { TaskState } from "../cluster/objects.ts";
import { makeTask } from "../cluster/testing/factories.ts";
import {
  type MeshBalance,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshService,
  type NetworkConfig,
  NO_INGRESS,
  overlaysOf,
} from "../mesh/mesh.ts";
import { diffNetwork, emptyNetwork, type NetworkTable, NO_CHANGE } from "../mesh/mesh-table.ts";
import { MeshValidator } from "../mesh/mesh-validation.ts";
import { makeIngress, makeMeshEndpoint, makeOverlay } from "../mesh/testing/mesh-parts.ts";
import { AssignmentsSchema, MeshSchema, OverlaySchema } from "./gen/weft_pb.ts";
import { AssignmentsInbox, MeshInbox } from "./inbox.ts";
import { decodeNetwork, encodeNetwork, encodeNode } from "./wire/mesh.ts";
import { encodeAssignment } from "./wire/objects.ts";

const put = (id: string, desiredState: TaskState = "running") =>
  encodeAssignment({ task: makeTask({ id, desiredState }) });

function idsOf(received: ReturnType<AssignmentsInbox["receive"]>): string[] | string {
  return received.kind === "set" ? received.value.tasks.map(({ task }) => task.id) : received.kind;
}

test("an encrypted network arrives", () => {
  for (const [config, schema] of [
    [makeIngress({ encrypted: true }), MeshSchema],
    [makeOverlay({ encrypted: true }), OverlaySchema],
  ] as const) {
    const { services: _, containers: __, ...rest } = config;
    const message = create(schema, encodeNetwork({ ...NO_CHANGE, config: rest }));
    const received = decodeNetwork({ ...message, networkId: config.networkID }).config;
    assert.deepEqual([received?.vni, received?.encrypted], [config.vni, true]);
  }
});

test("a set counts when its last frame has come", () => {
  const inbox = new AssignmentsInbox();
  const first = create(AssignmentsSchema, { complete: true, more: true, put: [put("t1")] });
  const last = create(AssignmentsSchema, { put: [put("t2")] });
  assert.equal(idsOf(inbox.receive(first, 1)), "partial");
  assert.deepEqual(idsOf(inbox.receive(last, 2)), ["t1", "t2"]);
  const change = create(AssignmentsSchema, { remove: ["t1"] });
  assert.deepEqual(idsOf(inbox.receive(change, 3)), ["t2"]);
});

/** A task as a newer manager may send it. */
const newer = (id: string) => {
  const assignment = put(id);
  const task = {
    ...JSON.parse(Buffer.from(assignment.task).toString()),
    desiredState: "hibernated",
  };
  return { ...assignment, task: Buffer.from(JSON.stringify(task)) };
};

test("a task that this node cannot read costs no other task", () => {
  const inbox = new AssignmentsInbox();
  const frame = create(AssignmentsSchema, { complete: true, put: [newer("t1"), put("t2")] });
  const received = inbox.receive(frame, 1);
  assert.ok(received.kind === "set");
  assert.deepEqual(idsOf(received), ["t2"]);
  const [refused, ...others] = received.value.refused;
  assert.deepEqual(refused, { taskID: "t1", reason: "malformed message: desiredState" });
  assert.deepEqual(others, []);
  const next = inbox.receive(create(AssignmentsSchema, { remove: ["t2"] }), 2);
  assert.deepEqual(next.kind === "set" && next.value.refused, [], "reported once");
});

test("a running task goes on when its next version cannot be read", () => {
  const inbox = new AssignmentsInbox();
  const first = create(AssignmentsSchema, { complete: true, put: [put("t1")] });
  assert.deepEqual(idsOf(inbox.receive(first, 1)), ["t1"]);
  inbox.restart();
  const again = create(AssignmentsSchema, { complete: true, put: [newer("t1")] });
  const received = inbox.receive(again, 1);
  assert.deepEqual(idsOf(received), ["t1"]);
  assert.deepEqual(received.kind === "set" && received.value.refused, []);
});

test("a missing frame is a gap until the complete set comes again", () => {
  const inbox = new AssignmentsInbox();
  const change = create(AssignmentsSchema, { put: [put("t2")] });
  assert.equal(idsOf(inbox.receive(change, 1)), "gap", "a change of nothing");
  const complete = create(AssignmentsSchema, { complete: true, put: [put("t1")] });
  assert.deepEqual(idsOf(inbox.receive(complete, 1)), ["t1"]);
  assert.equal(idsOf(inbox.receive(change, 3)), "gap");
  assert.equal(idsOf(inbox.receive(change, 4)), "partial", "asked for once");
  assert.deepEqual(idsOf(inbox.receive(complete, 5)), ["t1"]);
  assert.deepEqual(idsOf(inbox.receive(change, 6)), ["t1", "t2"]);
});

test("the mesh is whole again after a gap too", () => {
  const inbox = new MeshInbox();
  const service = { serviceId: "web", serviceName: "web" };
  const complete = create(MeshSchema, { complete: true, revision: 7n, putServices: [service] });
  const change = create(MeshSchema, { revision: 9n, removeServices: ["web"] });
  assert.equal(inbox.receive(complete, 1).kind, "set");
  assert.equal(inbox.receive(change, 3).kind, "gap");
  assert.equal(inbox.receive(complete, 4).kind, "set");
  const received = inbox.receive(change, 5);
  const networks = [{ ...NO_INGRESS, services: [], containers: [] }];
  assert.deepEqual(received, { kind: "set", value: { revision: 9, nodes: [], networks } });
});

/** Every property, so that this does not compile while a new one is missing. */
const NODE: Required<MeshNode> = {
  uplinkMTU: 1400,
  nodeID: "n1",
  index: 1,
  underlayAddress: "192.168.99.100",
  overlayAddress: "10.255.0.2",
  addresses: ["192.168.99.100"],
  tunnelAddress: "10.1.0.2",
  down: true,
  drained: true,
  publishDefault: ["eth1"],
  interfaces: [{ name: "eth1", addresses: ["10.1.0.2"] }],
};
/** A port that leaves the mesh is not shared. */
const PORT: Required<Omit<MeshPort, "sharer">> = {
  protocol: "udp",
  publishedPort: 53,
  targetPort: 5353,
  leaving: true,
  allowedSources: ["10.0.0.0/8"],
  boundTo: ["eth1"],
};
const ENDPOINT = {
  taskID: "t1",
  address: "10.0.1.5",
  nodeIndex: 1,
  slot: 4,
  canary: true,
  suspect: true,
} as const;
const IN_INGRESS: Required<
  Omit<MeshEndpoint, "addresses6" | "taskName" | "aliases" | "begun" | "early" | "silent">
> = {
  ...ENDPOINT,
  state: "starting",
  ipv6Ports: ["tcp/80"],
  portTargets: ["tcp/8080/80"],
  httpTargets: [{ name: "admin", port: 8443, scheme: "https" }],
  httpPort: 8000,
  version: 2,
};
const IN_OVERLAY: Required<
  Omit<
    MeshEndpoint,
    "ipv6Ports" | "httpPort" | "httpTargets" | "portTargets" | "silent" | "version"
  >
> = {
  ...ENDPOINT,
  state: "starting",
  begun: true,
  early: true,
  addresses6: ["fd00::5"],
  taskName: "a",
  aliases: ["b"],
};
const BALANCE: Required<MeshBalance> = {
  prefer: "node",
  zones: [[1, 3], [2]],
  sticky: true,
  canaryPercent: 0,
};
const SERVICE = {
  serviceID: "s",
  serviceName: "dns",
  interrupted: true,
  balance: BALANCE,
} as const;
const PUBLISHED: Required<Omit<MeshService, "aliases" | "stack" | "virtualIPs" | "awaited">> = {
  ...SERVICE,
  ports: [PORT],
  endpoints: [IN_INGRESS],
  keptFromProxy: [443],
  floating: ["192.168.99.50", "fd00:99::50"],
  routes: [
    {
      hosts: ["shop.example.com"],
      path: "/api",
      port: 80,
      tls: { secret: "shop" },
      allow: ["10.0.0.0/8"],
      boundTo: ["eth1"],
    },
    {
      name: "www",
      hosts: ["www.example.com"],
      tls: "auto",
      options: { redirect: "//example.com", responseHeaders: [{ name: "Server", value: "" }] },
    },
    { name: "default.https", isDefault: true, hosts: [], port: 443, scheme: "https", tls: "auto" },
  ],
  published: [{ taskID: "t1", protocol: "tcp", publishedPort: 80, targetPort: 80, nodeIndex: 1 }],
};
const BRIDGED: Required<
  Omit<MeshService, "floating" | "routes" | "keptFromProxy" | "published" | "awaited">
> = {
  ...SERVICE,
  ports: [],
  endpoints: [IN_OVERLAY],
  aliases: ["c"],
  stack: "shop",
  virtualIPs: ["10.0.1.2"],
};

test("each property of the mesh arrives as it was sent", () => {
  const ingress = makeIngress({ subnets: ["10.0.0.0/24", "fd00::/64"], mtu: 1_400 });
  const lan = makeOverlay({ mtu: 1_400, internal: true, stack: "edge" });
  const delta = (config: NetworkConfig, put: MeshService) => {
    return { ...NO_CHANGE, config, services: { put: [put], remove: [] } };
  };
  const inbox = new MeshInbox();
  const first = { ...encodeNetwork(delta(ingress, PUBLISHED)), putNodes: [encodeNode(NODE)] };
  inbox.receive(create(MeshSchema, { complete: true, more: true, revision: 7n, ...first }), 1);
  const overlay = { ...encodeNetwork(delta(lan, BRIDGED)), networkId: lan.networkID };
  inbox.receiveOverlay(create(OverlaySchema, { complete: true, ...overlay }), 2);
  const received = inbox.receive(create(MeshSchema, { revision: 7n }), 3);
  const networks = [
    { ...ingress, services: [PUBLISHED] },
    { ...lan, services: [BRIDGED] },
  ];
  assert.deepEqual(received, { kind: "set", value: { revision: 7, nodes: [NODE], networks } });
});

test("a change of one network leaves all others the very same, down to their names", () => {
  const inbox = new MeshInbox();
  const validator = new MeshValidator();
  const tableOf = (networkID: string, vni: number, ...tasks: string[]): NetworkTable => ({
    ...emptyNetwork(makeOverlay({ networkID, name: networkID, vni })),
    containers: new Map(tasks.map((taskID) => [taskID, makeMeshEndpoint({ taskID })])),
  });
  let sequence = 0;
  const receive = (...tables: readonly (readonly [NetworkTable | undefined, NetworkTable])[]) => {
    for (const [before, after] of tables) {
      const message = { networkId: after.config.networkID, complete: before === undefined };
      const change = { ...message, ...encodeNetwork(diffNetwork(before, after)) };
      inbox.receiveOverlay(create(OverlaySchema, change), ++sequence);
    }
    const received = inbox.receive(create(MeshSchema, { revision: 9n }), ++sequence);
    assert.ok(received.kind === "set");
    // A task on another node, which announced that it is gone.
    const mesh = correctedMesh(validator.validate(received.value).mesh, GONE);
    return overlaysOf(mesh).map((one) => ({ network: one, names: networkNames(one) }));
  };
  inbox.receive(create(MeshSchema, { complete: true, more: true }), ++sequence);
  const [one, two] = [tableOf("one", 4_097, "t1", "t2"), tableOf("two", 4_098, "t3", "t4")];
  const before = receive([undefined, one], [undefined, two]);
  const after = receive([two, tableOf("two", 4_098, "t3", "t5")]);
  assert.deepEqual(before.length, 2);
  assert.equal(after[0]?.network, before[0]?.network);
  assert.equal(after[0]?.names, before[0]?.names);
  assert.deepEqual(
    after.map(({ network: { containers } }) => containers.map(({ taskID }) => taskID)),
    [["t1"], ["t3", "t5"]],
  );
});

const GONE: EndpointOverrides = new Map([["t2", { state: "gone" }]]);

test("an order to stop a task is never taken back, in this session or the next", () => {
  const inbox = new AssignmentsInbox();
  const frame = (state: TaskState) =>
    create(AssignmentsSchema, { complete: true, put: [put("t1", state)] });
  const desired = (received: ReturnType<AssignmentsInbox["receive"]>) =>
    received.kind === "set" ? received.value.tasks[0]?.task.desiredState : received.kind;
  assert.equal(desired(inbox.receive(frame("running"), 1)), "running");
  assert.equal(desired(inbox.receive(frame("shutdown"), 2)), "shutdown");
  assert.equal(desired(inbox.receive(frame("running"), 3)), "shutdown");
  inbox.restart();
  assert.equal(desired(inbox.receive(frame("running"), 1)), "shutdown");
  assert.equal(desired(inbox.receive(frame("remove"), 2)), "remove");
});
