/** Views for tests: plain ones with defaults, and random ones for properties. */

import * as fc from "fast-check";
import { defined, present } from "../../../base/data/defined.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import {
  hasSharedPort,
  keyOfPort,
  keyOfSharer,
  type MeshBalance,
  type MeshEndpoint,
  type MeshNode,
  type MeshService,
} from "../../../shared/mesh/mesh.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { endless, nextOf } from "./endless.ts";

export const SUBNET6 = "fd5a:9c3e:71b2::/64";

export function makeNode(index: number): MeshNode {
  const address = `192.168.99.${99 + index}`;
  const address6 = `2001:db8:99::${99 + index}`;
  return {
    nodeID: `n${index}`,
    index,
    underlayAddress: address,
    overlayAddress: `10.255.0.${index + 1}`,
    addresses: [address, address6],
  };
}

export function makeEndpoint(overrides: Partial<MeshEndpoint> = {}): MeshEndpoint {
  return { taskID: "t1", address: "10.255.0.9", nodeIndex: 2, state: "live", ...overrides };
}

export function makeService(port: number, overrides: Partial<MeshService> = {}): MeshService {
  return {
    serviceID: `s${port}`,
    serviceName: `s${port}`,
    ports: [{ protocol: "tcp", publishedPort: port, targetPort: 80 }],
    endpoints: [makeEndpoint()],
    ...overrides,
  };
}

/** Node 1 of three, without services. The keeper has reserved all ports of its services. */
export function makeView(overrides: Partial<MeshView> = {}): MeshView {
  const services = overrides.services ?? [];
  const ports = [...services.flatMap((service) => service.ports), ...(overrides.hostPorts ?? [])];
  return {
    revision: 1,
    self: makeNode(1),
    peers: [makeNode(2), makeNode(3)],
    subnet: "10.255.0.0/16",
    subnet6: SUBNET6,
    vni: 4096,
    dataPathPort: 4789,
    services,
    networks: [],
    hostPorts: [],
    localLinks: [],
    overlayLinks: [],
    reservedPorts: new Set(ports.map(keyOfSharer)),
    ...present({ sharesPorts: services.some(hasSharedPort) }),
    ...overrides,
  };
}

/** A host with all task links. */
export function makeFacts(view: MeshView): HostFacts {
  const links = new Set(view.localLinks.map((local) => local.link));
  return {
    uplinkMTU: 1500,
    narrowestMTU: 1500,
    filtersPaths: false,
    links,
    forwarding: true,
    ipv6: true,
    advertised: [],
    isOurForwarding6: true,
    isOurForwarding4: false,
    innerBridges: ["docker0"],
    mayJump: true,
    replyPriority: 999,
    proxyUID: 104,
    filtersPaths6: true,
    dropsInput6: true,
    interfaces: new Map([
      ["eth1", ["10.7.0.1", "fd07::1"]],
      ["eth2", []],
    ]),
    canCount: true,
    knowsSCTP: true,
    isOffloading: true,
    keepsUnanswered: true,
  };
}

const NODES_MAX = 5;
const SERVICES_MAX = 4;
const ENDPOINTS_MAX = 4;

const anyEndpoint = fc
  .record({
    taskID: fc.constant("t"),
    address: fc.integer({ min: 10, max: 30 }).map((byte) => `10.255.0.${byte}`),
    nodeIndex: fc.integer({ min: 1, max: NODES_MAX }),
    state: fc.constantFrom("live" as const, "draining" as const),
    ipv6Ports: fc.subarray(["tcp/53", "tcp/80", "udp/53", "udp/80"]),
    portTargets: fc.subarray(["tcp/8080/53", "tcp/8081/80", "udp/8082/53"]),
    slot: fc.integer({ min: 1, max: ENDPOINTS_MAX }),
    canary: fc.constantFrom(false, false, true),
  })
  .map(({ ipv6Ports, portTargets, canary, ...endpoint }) => ({
    ...endpoint,
    ...present({ canary, ipv6Ports, portTargets }),
  }));

const anyLimit = fc.option(fc.subarray(["192.168.99.0/24", "10.0.0.0/8", "172.16.0.1"]), {
  nil: undefined,
});

/** Networks and interfaces. One interface is within a network, one has no address, and one does not exist. */
const anyBinding = fc.option(
  fc.subarray(["192.168.99.0/24", "10.0.0.0/8", "fd07::/64", "eth1", "eth2", "eth7"]),
  { nil: undefined },
);

const anyPort = fc
  .record({
    protocol: fc.constantFrom("tcp" as const, "udp" as const),
    publishedPort: fc.integer({ min: 8080, max: 8090 }),
    targetPort: fc.constantFrom(53, 80),
    allowedSources: anyLimit,
    boundTo: anyBinding,
  })
  .map(({ allowedSources, boundTo, ...port }) => ({
    ...port,
    ...defined({ allowedSources, boundTo }),
  }));

const anyBalance = fc.constantFrom<MeshBalance>(
  { prefer: "node" },
  { prefer: "node.labels.zone", zones: [[1, 2]], canaryPercent: 100 },
  { canaryPercent: 5 },
  { sticky: true, canaryPercent: 5 },
);

const anyService = fc.record({
  balance: fc.oneof(
    { arbitrary: fc.constant(undefined), weight: 2 },
    { arbitrary: anyBalance, weight: 1 },
  ),
  httpPort: fc.constantFrom(undefined, 80, 81),
  serviceID: fc.constant("s"),
  serviceName: fc.constant("s"),
  ports: fc.uniqueArray(anyPort, { maxLength: 3, selector: keyOfPort }),
  endpoints: fc.uniqueArray(anyEndpoint, {
    maxLength: ENDPOINTS_MAX,
    selector: (one) => one.address,
  }),
});

/** Ports of local tasks, which are also endpoints of their services. */
const anyHostPort = fc
  .record({
    taskID: fc.constant("t"),
    address: fc.integer({ min: 10, max: 30 }).map((byte) => `10.255.0.${byte}`),
    protocol: fc.constantFrom("tcp" as const, "udp" as const),
    publishedPort: fc.integer({ min: 9000, max: 9003 }),
    targetPort: fc.constantFrom(53, 80),
    ipv6: fc.boolean(),
    awaited: fc.boolean(),
  })
  .map(({ ipv6, awaited, ...port }) => ({
    ...port,
    ...present({ ipv6, awaited }),
  }));

/** Random services, ports, endpoints and nodes. Each port belongs to one service, as the allocator guarantees. */
export const anyView: fc.Arbitrary<MeshView> = fc
  .record({
    services: fc.array(anyService, { maxLength: SERVICES_MAX }),
    hostPorts: fc.uniqueArray(anyHostPort, { maxLength: 2, selector: keyOfPort }),
    peers: fc.subarray([2, 3, 4, NODES_MAX]),
    reserved: endless(fc.boolean()),
    links: fc.subarray([10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20]),
    vni: fc.constantFrom(4096, 4097),
    dataPathPort: fc.constantFrom(4789, 7789),
  })
  .map(({ services, hostPorts, peers, reserved, links, ...tunnel }) => {
    const seen = new Set<string>();
    const distinct = services.map(({ balance, httpPort, ...service }, index) => ({
      ...service,
      ...defined({ balance }),
      ...(httpPort && {
        routes: [{ hosts: ["a.test"], port: httpPort, tls: "off" } as const],
      }),
      serviceID: `s${index}`,
      ports: service.ports.filter(
        (port) => !seen.has(keyOfPort(port)) && seen.add(keyOfPort(port)),
      ),
    }));
    return makeView({
      ...tunnel,
      services: distinct,
      hostPorts,
      peers: peers.map(makeNode),
      localLinks: links.map((byte) => ({
        address: `10.255.0.${byte}`,
        address6: ipv6Of(SUBNET6, "10.255.0.0/16", `10.255.0.${byte}`),
        link: `wv${byte}`,
      })),
      reservedPorts: new Set([...seen, ...hostPorts.map(keyOfPort)].filter(() => nextOf(reserved))),
    });
  });
