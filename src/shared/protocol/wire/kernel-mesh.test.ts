import assert from "node:assert/strict";
import { test } from "node:test";
import type { KernelMesh } from "../../mesh/kernel-mesh.ts";
import { decodeKernelMesh } from "./kernel-mesh.ts";

test("a report has its SCTP ports", () => {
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
  const decode = (sent: object) => decodeKernelMesh(Buffer.from(JSON.stringify(sent)));
  assert.deepEqual(decode(mesh), mesh);
});
