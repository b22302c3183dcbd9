import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import {
  ingressOf,
  type Mesh,
  type MeshEndpoint,
  type MeshNode,
  type MeshPort,
  type MeshService,
  type OverlayNetwork,
  overlaysOf,
} from "./mesh.ts";
import { MeshValidator } from "./mesh-validation.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  withIngress,
  withOverlays,
} from "./testing/mesh-parts.ts";

const PORT: MeshPort = { protocol: "tcp", publishedPort: 8080, targetPort: 80 };
const SERVICE = makeMeshService({
  ports: [PORT],
  endpoints: [makeMeshEndpoint(), makeMeshEndpoint({ taskID: "t2", address: "10.0.0.10" })],
});
const NODE: MeshNode = {
  nodeID: "n1",
  index: 1,
  underlayAddress: "192.168.99.101",
  overlayAddress: "10.0.0.201",
  addresses: ["192.168.99.101"],
};
const GOOD: Mesh = {
  revision: 1,
  nodes: [NODE],
  networks: [makeIngress({ services: [SERVICE] })],
};

const validate = (mesh: Mesh) => new MeshValidator().validate(mesh);
const withService = (change: Partial<MeshService>) =>
  validate(withIngress(GOOD, { services: [{ ...SERVICE, ...change }, SERVICE] }));

describe("validation of the mesh", () => {
  it("comes through as it is where nothing is wrong", () => {
    const { mesh, refused } = validate(GOOD);
    assert.deepEqual(refused, []);
    assert.deepEqual(mesh, GOOD);
    assert.equal(ingressOf(mesh).services[0], ingressOf(GOOD).services[0]);
    assert.equal(mesh.nodes[0], GOOD.nodes[0]);
  });

  const goodPorts: readonly Partial<MeshPort>[] = [
    { allowedSources: ["10.0.0.0/8", "192.168.99.200"] },
    { boundTo: ["192.168.99.100"] },
    { boundTo: ["10.0.0.0/8", "fd00::7", "eth1", "lo"] },
  ];
  for (const good of goodPorts) {
    it(`keeps a port with ${JSON.stringify(good)}`, () => {
      const { mesh, refused } = withService({ ports: [{ ...PORT, ...good }] });
      assert.deepEqual(ingressOf(mesh).services[0]?.ports, [{ ...PORT, ...good }]);
      assert.deepEqual(refused, []);
    });
  }

  const badPorts: readonly Partial<MeshPort>[] = [
    { protocol: "tcp; flush ruleset" as "tcp" },
    { publishedPort: 0 },
    { publishedPort: 65_536 },
    { targetPort: 1.5 },
    { allowedSources: ["0.0.0.0/0 } ; flush ruleset"] },
    { allowedSources: ["10.0.0.0/8", "10.1.0.0/16"] },
    { boundTo: ["10.0.0.1/8"] },
    { boundTo: ["eth1", "10.0.0.0/8"] },
    { boundTo: ["eth1; flush"] },
    { allowedSources: ["eth1"] },
    { boundTo: ["2001:db8::1/32"] },
  ];
  for (const bad of badPorts) {
    it(`loses a port with ${JSON.stringify(bad)}, and nothing else`, () => {
      const { mesh, refused } = withService({ ports: [{ ...PORT, ...bad }, PORT] });
      assert.deepEqual(ingressOf(mesh).services, [{ ...SERVICE, ports: [PORT] }, SERVICE]);
      assert.equal(refused.length, 1);
    });
  }

  it("keeps what names need of a node, and loses it alone where it is wrong", () => {
    const [node] = GOOD.nodes;
    assert.ok(node);
    const interfaces = [{ name: "eth1", addresses: ["10.7.0.1", "fd07::1"] }];
    const good = { ...node, publishDefault: ["10.0.0.0/8", "eth1"], interfaces };
    assert.deepEqual(validate({ ...GOOD, nodes: [good] }).mesh.nodes, [good]);
    for (const bad of [
      { publishDefault: ["x/y"] },
      { interfaces: [{ name: "eth1", addresses: ["10.7.0.300"] }] },
    ]) {
      const { mesh, refused } = validate({ ...GOOD, nodes: [{ ...good, ...bad }] });
      assert.deepEqual(mesh.nodes, [node]);
      assert.equal(refused.length, 1);
    }
  });

  it("loses a host-mode port with bad networks from the names", () => {
    const task = {
      taskID: "t",
      protocol: "tcp",
      publishedPort: 1,
      targetPort: 1,
      nodeIndex: 1,
    } as const;
    const published = [
      { ...task, boundTo: ["x/y"] },
      { ...task, boundTo: ["eth1"] },
    ];
    const { mesh, refused } = withService({ published });
    assert.deepEqual(ingressOf(mesh).services[0]?.published, [published[1]]);
    assert.equal(refused.length, 1);
  });

  for (const address of ["10.0.0.300", "", "10.0.0.1/32", "::1", "192.168.0.1", "a\nb"]) {
    it(`loses an endpoint at ${JSON.stringify(address)}, and nothing else`, () => {
      const [first, ...rest] = SERVICE.endpoints;
      const { mesh, refused } = withService({
        endpoints: [{ ...first, address } as (typeof SERVICE.endpoints)[number], ...rest],
      });
      assert.deepEqual(ingressOf(mesh).services, [{ ...SERVICE, endpoints: rest }, SERVICE]);
      assert.equal(refused.length, 1);
    });
  }

  it("loses an endpoint's slot or a canary's share that no rule can have", () => {
    const { mesh, refused } = withService({
      balance: { sticky: true, canaryPercent: 101 },
      endpoints: [makeMeshEndpoint({ slot: 70_000 })],
    });
    const left = { ...SERVICE, balance: { sticky: true }, endpoints: [] };
    assert.deepEqual(ingressOf(mesh).services, [left, SERVICE]);
    assert.equal(refused.length, 2);
  });

  it("loses a node that cannot be one, and of another's addresses only the bad one", () => {
    const nodes = [
      { ...NODE, nodeID: "a", index: 16_384 },
      { ...NODE, nodeID: "b", underlayAddress: "n1" },
      { ...NODE, nodeID: "b2", tunnelAddress: "10.1.0.2; flush ruleset" },
      { ...NODE, nodeID: "c", overlayAddress: "10.0.0.2/32" },
      {
        ...NODE,
        nodeID: "d",
        addresses: ["192.168.99.100", "2001:db8::7", "eth0", "fe80::1%eth0"],
      },
    ];
    const { mesh, refused } = validate({ ...GOOD, nodes });
    assert.deepEqual(mesh.nodes, [
      { ...NODE, nodeID: "d", addresses: ["192.168.99.100", "2001:db8::7"] },
    ]);
    assert.equal(refused.length, 6);
  });

  it("keeps an ingress network with an MTU, and loses one with none that could be", () => {
    assert.deepEqual(validate(withIngress(GOOD, { mtu: 1_300 })).refused, []);
    assert.equal(ingressOf(validate(withIngress(GOOD, { mtu: 1 })).mesh).removed, true);
  });

  it("drops a network with an invalid subnet", () => {
    const { mesh, refused } = validate(withIngress(GOOD, { subnets: ["10.255.0.0/33"] }));
    assert.equal(ingressOf(mesh).removed, true);
    assert.deepEqual(refused, ['network "ingress": subnet "10.255.0.0/33"']);
  });

  const endpoint = makeMeshEndpoint({ address: "10.0.1.5" });
  const inLan = makeMeshService({ virtualIPs: ["10.0.1.2"], endpoints: [endpoint] });
  const LAN = makeOverlay({
    subnets: ["10.0.1.0/24", "fd00:1::/64"],
    services: [inLan],
    containers: [{ ...endpoint, taskID: "c1" }],
  });
  const badNetworks: readonly Partial<OverlayNetwork>[] = [
    { vni: 4096 },
    { vni: 16_777_216 },
    { mtu: 67 },
    { mtu: 65_536 },
    { subnets: ["10.0.1.0"] },
    { subnets: ["10.0.1.0/24", "fd00::/129"] },
  ];
  for (const bad of badNetworks) {
    it(`loses a user's network with ${JSON.stringify(bad)}, and nothing else`, () => {
      const { mesh, refused } = validate(withOverlays(GOOD, { ...LAN, ...bad }, LAN));
      assert.deepEqual(mesh, withOverlays(GOOD, LAN));
      assert.equal(refused.length, 1);
    });
  }

  it("loses a place in a user's network that is none, and nothing else", () => {
    const bad: readonly Partial<MeshEndpoint>[] = [
      { address: "10.0.1.5/24" },
      { addresses6: ["x"] },
      { address: "fd00:1::5" },
      { address: "" },
      { state: "odd" as "live" },
      { nodeIndex: 0 },
    ];
    const endpoints = [...bad.map((each) => ({ ...endpoint, ...each })), endpoint];
    const virtualIPs = ["10.0.1.2; drop", "10.0.1.2"];
    const services = [{ ...inLan, virtualIPs, endpoints }];
    const { mesh, refused } = validate(
      withOverlays(GOOD, { ...LAN, services, containers: endpoints }),
    );
    assert.deepEqual(overlaysOf(mesh), [{ ...LAN, containers: [endpoint] }]);
    assert.equal(refused.length, 1 + bad.length, "each once");
  });

  it("logs a problem in a network once, whatever else changes in it", () => {
    const validator = new MeshValidator();
    const bad = { ...inLan, endpoints: [{ ...endpoint, address: "x" }] };
    const named = (name: string) => withOverlays(GOOD, { ...LAN, name, services: [{ ...bad }] });
    assert.equal(validator.validate(named("lan")).refused.length, 1);
    assert.deepEqual(validator.validate(named("lan")).refused, []);
    assert.equal(validator.validate(named("other")).refused.length, 1);
  });

  it("logs a problem once, however often the mesh is sent", () => {
    const validator = new MeshValidator();
    const bad = { ...SERVICE, ports: [{ ...PORT, publishedPort: 0 }] };
    const node = { ...NODE, index: 0 };
    const sent = { ...withIngress(GOOD, { services: [bad] }), nodes: [node] };
    assert.equal(validator.validate(sent).refused.length, 2);
    const again = validator.validate({ ...sent, revision: 2 });
    assert.deepEqual(again.refused, []);
    assert.deepEqual([ingressOf(again.mesh).services[0]?.ports, again.mesh.nodes], [[], []]);
  });

  it("contains only addresses, networks and numbers, whatever was received", async () => {
    const anyText = fc.oneof(fc.string(), fc.ipV4(), fc.ipV6(), fc.constant("10.0.0.0/24"));
    const anyNumber = fc.oneof(fc.integer(), fc.double(), fc.integer({ min: 1, max: 100 }));
    const services = fc.array(
      fc.record({
        serviceID: fc.string(),
        serviceName: fc.string(),
        ports: fc.array(
          fc.record({
            protocol: fc.constantFrom("tcp", "udp", "sctp", "") as fc.Arbitrary<"tcp">,
            publishedPort: anyNumber,
            targetPort: anyNumber,
            allowedSources: fc.array(anyText),
          }),
        ),
        endpoints: fc.array(
          fc.record({
            taskID: fc.string(),
            address: anyText,
            nodeIndex: anyNumber,
            state: fc.constant("live" as const),
          }),
        ),
      }),
    );
    await fc.assert(
      fc.property(services, (received) => {
        const { mesh } = validate(withIngress(GOOD, { services: received }));
        for (const { ports, endpoints } of ingressOf(mesh).services) {
          for (const { protocol, publishedPort, allowedSources = [] } of ports) {
            assert.match(
              `${protocol} ${publishedPort} ${allowedSources.join(" ")}`,
              /^(tcp|udp|sctp) \d{1,5} [\da-f:./ ]*$/,
            );
          }
          for (const { address } of endpoints) assert.match(address, /^10\.0\.0\.\d{1,3}$/);
        }
      }),
    );
  });
});
