import assert from "node:assert/strict";
import { test } from "node:test";
import type { TaskStatus } from "../../../shared/cluster/objects.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import { makeOverlay, mapServices, withOverlays } from "../../../shared/mesh/testing/mesh-parts.ts";
import { addressOf, makeMesh, makeTask } from "../testing/fakes.ts";
import { AssignedEndpoints } from "./assigned-endpoints.ts";
import { LATE_MESH_MS, type OwnEndpointFacts, ownEndpoints } from "./own-endpoints.ts";

const NOW = Date.parse("2026-01-01T00:00:00Z");

function meshWith(state: "starting" | "live"): Mesh {
  return mapServices(makeMesh(1, [8080], ["t1"]), (service) => ({
    ...service,
    endpoints: service.endpoints.map((endpoint) => ({ ...endpoint, state })),
  }));
}

function words(
  state: "starting" | "live",
  status: Partial<TaskStatus>,
  { gone = [], silent = new Set(), nodeID = "node-1" }: Partial<OwnEndpointFacts> = {},
): string[] {
  const mesh = meshWith(state);
  const task = makeTask("t1");
  const announced = ownEndpoints({
    nodeID,
    mesh,
    gone,
    silent,
    now: NOW,
    starting: new AssignedEndpoints(mesh).starting,
    tasks: [{ task, status: { ...task.status, ...status } }],
  });
  return announced.map(({ taskID, state }) => `${taskID} ${state}`);
}

const at = (agoMs: number) => new Date(NOW - agoMs).toISOString();
const RUNS = { state: "running", timestamp: at(LATE_MESH_MS) } as const;

test("a node reports of its own endpoints what managers may not know", () => {
  const rows: [string, string[], string[]][] = [
    ["starts", words("starting", { state: "starting" }), []],
    ["runs, and managers do not know", words("starting", RUNS), ["t1 ready"]],
    ["runs for long, and managers know", words("live", RUNS), []],
    ["has just begun", words("live", { ...RUNS, timestamp: at(LATE_MESH_MS - 1) }), ["t1 ready"]],
    ["has fallen silent", words("live", RUNS, { silent: new Set(["t1"]) }), ["t1 draining"]],
    ["is unhealthy", words("live", { ...RUNS, unhealthy: true }), ["t1 draining"]],
    ["is unhealthy at once", words("starting", { ...RUNS, unhealthy: true }), ["t1 draining"]],
    ["has lost its link", words("live", RUNS, { gone: ["t1"] }), ["t1 gone"]],
    ["has ended before managers knew of it", words("starting", { state: "failed" }), ["t1 gone"]],
    ["has ended, and its link is still there", words("live", { state: "failed" }), []],
    ["is another node's", words("starting", { state: "failed" }, { nodeID: "node-2" }), []],
  ];
  for (const [name, actual, expected] of rows) assert.deepEqual(actual, expected, name);
});

test("with its addresses, their networks, and the host-mode ports that it really has", () => {
  const mesh = meshWith("starting");
  const network = { id: "o1", name: "back", overlay: true };
  const task = makeTask("t1");
  const attachments = [...task.networksAttachments, { network, addresses: ["10.0.9.7/24"] }];
  const port = { protocol: "udp", targetPort: 53, publishMode: "host" } as const;
  const ports = [
    { ...port, publishedPort: 32_001 },
    { ...port, publishMode: "ingress" as const, publishedPort: 53 },
  ];
  const [announced] = ownEndpoints({
    nodeID: "node-1",
    gone: [],
    silent: new Set<string>(),
    now: NOW,
    starting: new AssignedEndpoints(mesh).starting,
    mesh: withOverlays(mesh, makeOverlay({ networkID: "o1" })),
    tasks: [
      {
        task: { ...task, networksAttachments: attachments } as typeof task,
        status: { ...task.status, ...RUNS, portStatus: { ports }, ipv6Ports: ["tcp/80"] },
      },
    ],
  });
  assert.deepEqual(announced?.addresses, [
    { vni: 4_096, address: addressOf("t1") },
    { vni: 4_097, address: "10.0.9.7" },
  ]);
  assert.deepEqual(announced?.ipv6Ports, ["tcp/80"]);
  assert.deepEqual(announced?.ports, [{ protocol: "udp", publishedPort: 32_001, targetPort: 53 }]);
});
