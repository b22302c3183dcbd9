import assert from "node:assert/strict";
import { it } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import {
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  mapServices,
  withIngress,
  withOverlays,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import { addressOf, makeMesh } from "../testing/fakes.ts";
import { correctedMesh } from "./corrected-mesh.ts";
import {
  goneEndpoints,
  type MeshFacts,
  meshPortsOf,
  meshView,
  portsWithoutAddress,
} from "./datapath-view.ts";

const endpoint = (address: string, state: "created" | "joined") => ({
  networkID: "net",
  endpointID: address,
  address,
  link: `wv${address}`,
  state,
});

function facts(overrides: Partial<MeshFacts> = {}): MeshFacts {
  return {
    nodeID: "node-1",
    mesh: correctedMesh(makeMesh(5, [8080], ["t1", "t2"]), new Map()),
    hostPorts: [],
    endpoints: [endpoint(addressOf("t1"), "joined"), endpoint(addressOf("t2"), "created")],
    reservedPorts: new Set(["tcp/8080"]),
    ...overrides,
  };
}

it("shows the managers' mesh from this node's side", () => {
  const view = meshView(facts());
  assert.equal(view?.revision, 5);
  assert.equal(view?.self.nodeID, "node-1");
  assert.deepEqual(
    view?.peers.map(({ nodeID }) => nodeID),
    ["node-2"],
  );
  assert.equal(view?.subnet, "10.0.0.0/24");
});

it("has no tunnel to the former node of this host", () => {
  const { mesh } = facts();
  const [self = assert.fail(), other = assert.fail()] = mesh.nodes;
  const peersWith = (addresses: object) =>
    meshView(facts({ mesh: { ...mesh, nodes: [self, { ...other, ...addresses }] } }))?.peers.length;
  const own = self.underlayAddress;
  assert.equal(peersWith({ underlayAddress: own }), 0);
  assert.equal(peersWith({ tunnelAddress: own }), 0);
  assert.equal(peersWith({ underlayAddress: own, tunnelAddress: "192.0.2.9" }), 1);
});

it("has links of joined endpoints only, and no local endpoint without its link", () => {
  const view = meshView(facts());
  assert.deepEqual(view?.localLinks, [{ address: "10.0.0.1", link: "wv10.0.0.1" }]);
  assert.deepEqual(
    view?.services[0]?.endpoints.map(({ taskID }) => taskID),
    ["t1"],
  );
});

it("keeps the identity of unchanged services, whatever else changes", () => {
  const mesh = makeMesh(5, [8080, 8081], ["t1"]);
  const publishDefault = ["192.168.99.0/24"];
  const other = new Map([["t9", { state: "gone" as const }]]);
  const seen = (...of: Parameters<typeof correctedMesh>) =>
    meshView(facts({ mesh: correctedMesh(...of), publishDefault }))?.services ?? [];
  const before = seen(mesh, new Map());
  assert.ok(before.length > 0);
  const again = seen(withIngress({ ...mesh, revision: 6 }, {}), other);
  assert.equal(again.length, before.length);
  for (const [at, service] of again.entries()) assert.equal(service, before[at]);
  const gone = new Map([["t1", { state: "gone" as const }]]);
  assert.deepEqual(
    seen(mesh, gone).flatMap(({ endpoints }) => endpoints),
    [],
  );
});

it("has no starting endpoints, which the kernel must not forward to", () => {
  const mesh = mapServices(makeMesh(5, [8080], ["t1"]), (service) => ({
    ...service,
    endpoints: service.endpoints.map((one) => ({ ...one, state: "starting" })),
  }));
  assert.deepEqual(meshView(facts({ mesh }))?.services[0]?.endpoints, []);
});

it("uses the managers' state for endpoints of other nodes", () => {
  const view = meshView(facts({ nodeID: "node-2" }));
  assert.equal(view?.services[0]?.endpoints.length, 2);
});

it("is nothing before the network is made or the node has its place", () => {
  assert.equal(meshView(facts({ mesh: { ...makeMesh(1), networks: [] } })), undefined);
  assert.equal(meshView(facts({ nodeID: "node-9" })), undefined);
});

it("every node holds the ports of all services", () => {
  assert.deepEqual(
    meshPortsOf(makeMesh(1, [80, 443])).map(({ publishedPort }) => publishedPort),
    [80, 443],
  );
});

it("answers ports by the service's setting, or by the node's default", () => {
  const label = (published: number, boundTo?: readonly string[]) => ({
    ...({ protocol: "tcp", publishedPort: published, targetPort: 80 } as const),
    ...defined({ boundTo }),
  });
  const ports = [label(1), label(2, ["10.0.0.0/8"]), label(3, ["0.0.0.0/0"])];
  const hostPorts = [{ ...label(4), taskID: "t1", address: addressOf("t1") }];
  const boundTo = (publishDefault: readonly string[]) => {
    const mesh = mapServices(makeMesh(5, [8080], ["t1"]), (service) => ({ ...service, ports }));
    const view = meshView(facts({ mesh, hostPorts, publishDefault }));
    return [...(view?.services[0]?.ports ?? []), ...(view?.hostPorts ?? [])].map(
      (port) => port.boundTo,
    );
  };
  const lan = ["192.168.99.0/24"];
  assert.deepEqual(boundTo(lan), [lan, ["10.0.0.0/8"], undefined, lan]);
  for (const all of [[], ["0.0.0.0/0"]]) {
    assert.deepEqual(boundTo(all), [undefined, ["10.0.0.0/8"], undefined, undefined]);
  }
});

it("reports exactly the ports for which the host has no interface", () => {
  const view = meshView(facts()) ?? assert.fail();
  const [service] = view.services;
  assert.ok(service);
  const port = { protocol: "tcp", targetPort: 80 } as const;
  const ports = [
    { ...port, publishedPort: 1 },
    { ...port, publishedPort: 2, boundTo: ["10.0.0.0/8", "eth7"] },
    { ...port, publishedPort: 3, boundTo: ["eth1", "eth7"] },
    { ...port, publishedPort: 4, boundTo: ["eth2", "eth7"] },
  ];
  const host = { ...port, publishedPort: 5, boundTo: ["eth7"], taskID: "t1", address: "10.0.0.1" };
  const interfaces = new Map([
    ["eth1", ["192.168.9.1"]],
    ["eth2", []],
  ]);
  assert.deepEqual(
    portsWithoutAddress(
      { ...view, services: [{ ...service, ports }], hostPorts: [host] },
      interfaces,
    ),
    [
      {
        protocol: "tcp",
        publishedPort: 4,
        reason: "interface eth2 has no address, no interface eth7",
      },
      { protocol: "tcp", publishedPort: 5, reason: "no interface eth7" },
    ],
  );
});

it("knows which of its own endpoints have no link any more", () => {
  const inOverlay = Object.entries({ o1: "live", o2: "live", o3: "starting" } as const).map(
    ([taskID, state], at) => makeMeshEndpoint({ taskID, state, address: `10.0.9.${10 + at}` }),
  );
  const mesh = withOverlays(
    mapServices(makeMesh(5, [8080], ["t1", "t2", "t5"]), (service) => ({
      ...service,
      endpoints: service.endpoints.map((one) =>
        one.taskID === "t5" ? { ...one, state: "starting" } : one,
      ),
    })),
    makeOverlay({ services: [makeMeshService({ endpoints: inOverlay })] }),
  );
  const endpoints = [
    endpoint(addressOf("t1"), "joined"),
    { ...endpoint("10.0.9.10", "joined"), vni: 4_097 },
    { ...endpoint("10.0.9.11", "joined"), vni: 4_098 },
  ];
  assert.deepEqual(goneEndpoints({ mesh, nodeID: "node-1", endpoints }), ["t2", "o2"]);
  assert.deepEqual(goneEndpoints({ mesh, nodeID: "node-2", endpoints }), []);
});

it("has one place for a port that goes from host mode to the mesh: the mesh", () => {
  const port = { taskID: "t1", address: "10.0.0.1", protocol: "tcp", targetPort: 80 } as const;
  const hostPorts = [
    { ...port, publishedPort: 8080 },
    { ...port, publishedPort: 9090 },
  ];
  const view = meshView(facts({ hostPorts }));
  assert.deepEqual(
    view?.hostPorts.map(({ publishedPort }) => publishedPort),
    [9090],
  );
});

it("forwards a port that changes to host mode to the node's own task once it runs, and through the mesh before", () => {
  const mesh = mapServices(makeMesh(5, [8080], ["t1"]), (service) => ({
    ...service,
    ports: service.ports.map((port) => ({ ...port, leaving: true as const })),
  }));
  const own = { taskID: "t1", address: "10.0.0.1", protocol: "tcp", targetPort: 80 } as const;
  const forwarded = (hostPorts: MeshFacts["hostPorts"]) => {
    const view = meshView(facts({ mesh, hostPorts })) ?? assert.fail();
    return [view.services[0]?.ports.length, view.hostPorts.length];
  };
  assert.deepEqual(forwarded([]), [1, 0]);
  assert.deepEqual(forwarded([{ ...own, publishedPort: 8080 }]), [0, 1]);
  assert.deepEqual(forwarded([{ ...own, publishedPort: 9090 }]), [1, 1]);
});
