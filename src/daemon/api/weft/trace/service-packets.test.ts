import assert from "node:assert/strict";
import { it } from "node:test";
import type { MeshNode, MeshPort, MeshService } from "../../../../shared/mesh/mesh.ts";
import { makeIngress } from "../../../../shared/mesh/testing/mesh-parts.ts";
import { servicePackets } from "./service-packets.ts";

const NODES = [1, 2].map(
  (index): MeshNode => ({
    nodeID: `n${index}`,
    index,
    underlayAddress: `192.168.99.${index}`,
    overlayAddress: `10.255.0.${index}`,
    addresses: [`192.168.99.${index}`, `10.1.0.${index}`, `fd00::${index}`],
    interfaces: [{ name: "eth1", addresses: [`10.1.0.${index}`, `fd00::${index}`] }],
  }),
);
const TCP: MeshPort = { protocol: "tcp", publishedPort: 53, targetPort: 53 };

function packets(parts: Partial<MeshService>, query = "to=n1"): readonly string[] {
  const service = { serviceID: "s", serviceName: "dns", endpoints: [], ports: [], ...parts };
  const mesh = { revision: 1, nodes: NODES, networks: [makeIngress({ services: [service] })] };
  return servicePackets(mesh, "s", new URLSearchParams(query)).map(
    (one) => `${one.get("client")} ${one.get("to")} ${one.get("port")}/${one.get("protocol")}`,
  );
}

it("each published port gets a packet, unless the request names one", () => {
  const ports = [TCP, { ...TCP, protocol: "udp" }, { ...TCP, publishedPort: 80 }] as const;
  assert.deepEqual(packets({ ports }, "to=n2"), ["n2 n2 53/tcp", "n2 n2 53/udp", "n2 n2 80/tcp"]);
  assert.deepEqual(packets({ ports }, "to=n1&protocol=udp"), ["n1 n1 53/udp"]);
  assert.deepEqual(packets({ ports }, "to=n1&port=80&client=10.9.9.9"), ["10.9.9.9 n1 80/tcp"]);
  assert.deepEqual(packets({}), []);
});

it("a port in host mode is traced once, at a node with a task", () => {
  const at = (nodeIndex: number) => ({ ...TCP, taskID: `t${nodeIndex}`, nodeIndex });
  assert.deepEqual(packets({ published: [at(2)] }), ["n2 n2 53/tcp"]);
  assert.deepEqual(packets({ published: [at(2), at(1)] }), ["n1 n1 53/tcp"]);
});

for (const [boundTo, client, to] of [
  ["10.0.0.0/8", "n1", "10.1.0.1"],
  ["eth1", "n1", "10.1.0.1"],
  ["eth1", "fd07::9", "fd00::1"],
  ["lo", "n1", "127.0.0.1"],
  ["127.0.0.1", "10.9.9.9", "n1"],
  ["0.0.0.0/0", "n1", "n1"],
  ["eth9", "n1", "n1"],
] as const) {
  it(`a port that is limited to ${boundTo} is traced from ${client} to ${to}`, () => {
    const ports = [{ ...TCP, boundTo: [boundTo] }];
    assert.deepEqual(packets({ ports }, `to=n1&client=${client}`), [`${client} ${to} 53/tcp`]);
  });
}
