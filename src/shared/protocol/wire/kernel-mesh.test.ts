import assert from "node:assert/strict";
import { test } from "node:test";
import type { KernelMesh } from "../../mesh/kernel-mesh.ts";
import { decodeKernelMesh, encodeKernelMesh } from "./kernel-mesh.ts";

test("a node's report has its SCTP ports where earlier managers ignore them", () => {
  const tcp = { protocol: "tcp", publishedPort: 80, live: ["10.255.0.9"] } as const;
  const sum = { taskID: "t1", connections: 1, receivedBytes: 2, sentBytes: 3 };
  const mesh: KernelMesh = {
    revision: 7,
    ports: [tcp, { ...tcp, protocol: "sctp" }],
    routed: [],
    connections: {},
    traffic: {
      endpoints: [
        { ...sum, protocol: "tcp", publishedPort: 80 },
        { ...sum, protocol: "sctp", publishedPort: 80 },
      ],
    },
  };
  const bytes = encodeKernelMesh(mesh);
  assert.deepEqual(decodeKernelMesh(bytes), mesh);
  const { ports, traffic } = JSON.parse(bytes.toString()) as KernelMesh;
  assert.deepEqual([ports.length, traffic?.endpoints.length], [1, 1]);
});
