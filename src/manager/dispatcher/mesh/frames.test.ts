import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { INGRESS, type Mesh, type MeshService } from "../../../shared/mesh/mesh.ts";
import { EMPTY_MESH, ingressTable } from "../../../shared/mesh/mesh-table.ts";
import { ManagerFrameSchema } from "../../../shared/protocol/gen/weft_pb.ts";
import { MeshInbox } from "../../../shared/protocol/inbox.ts";
import { MESSAGE_BYTES_MAX } from "../../../shared/protocol/rpc.ts";
import { meshFrames, NOTHING_SENT, PreparedFrame, type SentMesh } from "./frames.ts";

const NETWORKS = Array.from({ length: 256 }, (_, at) => `10.${at}.0.0/16`);

/** Its ports may each be reached from 256 networks: some 3 kB a port. */
function serviceWithPorts(serviceID: string, count: number): MeshService {
  const ports = Array.from({ length: count }, (_, at) => ({
    ...({ protocol: "tcp", publishedPort: 10_000 + at, targetPort: 80 } as const),
    allowedSources: NETWORKS,
  }));
  return { serviceID, serviceName: serviceID, ports, endpoints: [] };
}

function sent(services: readonly MeshService[]): SentMesh {
  const byID = new Map(services.map((service) => [service.serviceID, service]));
  const networks = new Map([[INGRESS, { ...ingressTable(EMPTY_MESH), services: byID }]]);
  return { mesh: { ...EMPTY_MESH, revision: 7, networks }, overlays: new Map() };
}

function received(frames: readonly Uint8Array[]): Mesh | undefined {
  const inbox = new MeshInbox();
  let mesh: Mesh | undefined;
  for (const [at, frame] of frames.entries()) {
    const bytes = new PreparedFrame(frame, at + 1).encode();
    assert.ok(bytes.length < MESSAGE_BYTES_MAX, `${bytes.length}`);
    const { kind, sequence } = fromBinary(ManagerFrameSchema, bytes);
    assert.ok(kind.case === "mesh");
    const set = inbox.receive(kind.value, sequence);
    if (set.kind === "set") mesh = set.value;
  }
  return mesh;
}

test("services with many ports and allowed networks are spread over frames that a node accepts", () => {
  const services = Array.from({ length: 12 }, (_, at) => serviceWithPorts(`s${at}`, 500));
  const { frames, oversized } = meshFrames(NOTHING_SENT, sent(services));
  assert.deepEqual(received(frames)?.networks[0]?.services, services);
  assert.deepEqual(oversized, []);
});

test("a service that no message can hold is named, and the others are sent", () => {
  const small = serviceWithPorts("small", 1);
  const { frames, oversized } = meshFrames(
    NOTHING_SENT,
    sent([serviceWithPorts("large", 6_000), small]),
  );
  assert.deepEqual(received(frames)?.networks[0]?.services, [small]);
  assert.deepEqual(
    oversized.map(({ name }) => name),
    ["service large"],
  );
});
