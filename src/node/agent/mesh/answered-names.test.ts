import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { seededRandom } from "../../../base/testing/seeded-random.ts";
import type {
  Mesh,
  MeshEndpoint,
  MeshNode,
  MeshService,
  OverlayNetwork,
} from "../../../shared/mesh/mesh.ts";
import { makeIngress } from "../../../shared/mesh/testing/mesh-parts.ts";
import { lookUp } from "../../keeper/dns/lookup.ts";
import { NameIndex } from "../../keeper/dns/name-index.ts";
import { decodeGroup } from "../../keeper/dns/name-sets.ts";
import { BODY_BYTES_MAX } from "../../keeper/http-body.ts";
import { type NameSet, networkNames, zoneNames } from "./answered-names.ts";
import { correctedMesh } from "./corrected-mesh.ts";

const endpoint = (at: number, state: MeshEndpoint["state"] = "live"): MeshEndpoint => ({
  taskID: `t${at}`,
  taskName: `Web.${at}.t${at}`,
  aliases: [`host${at}`],
  address: `10.0.1.${at}`,
  addresses6: [`fd00::${at}`],
  nodeIndex: 1,
  state,
});

const NETWORK: OverlayNetwork = {
  kind: "overlay",
  networkID: "lan-id",
  name: "lan",
  vni: 4097,
  internal: false,
  subnets: ["10.0.1.0/24", "fd00::/64"],
  services: [
    {
      serviceID: "web",
      serviceName: "Web",
      ports: [],
      aliases: ["www"],
      virtualIPs: ["10.0.1.100", "fd00::100"],
      endpoints: [endpoint(5), endpoint(6, "starting"), endpoint(7, "draining")],
    },
    {
      serviceID: "rr",
      serviceName: "rr",
      ports: [],
      endpoints: [endpoint(8), endpoint(9, "draining")],
    },
    { serviceID: "new", serviceName: "new", ports: [], endpoints: [] },
  ],
  containers: [{ ...endpoint(20), taskName: "shell", aliases: ["0a1b2c3d4e5f"] }],
};

function answers(
  set: NameSet,
  zone = false,
  ...more: readonly NameSet[]
): (name: string, type?: string, client?: string) => unknown {
  const sets = [set, ...more].map((one) => {
    const index = new NameIndex(one);
    index.change({ put: one.groups.map(decodeGroup), remove: [] });
    return index;
  });
  return (name, type = "A", client = "") => {
    const scope = { sets, zone, client: new Set([client]) };
    const lookup = lookUp(scope, { name, type }, seededRandom(3));
    if (lookup.kind !== "data") return lookup.kind;
    return lookup.answers
      .map(({ data }) => (typeof data === "string" ? data : `${data.target}:${data.port}`))
      .toSorted();
  };
}

test("in a network: virtual IPs and ready tasks, without draining ones", () => {
  const ask = answers(networkNames(NETWORK));
  const rows: [string, string, unknown][] = [
    ["web", "A", ["10.0.1.100"]],
    ["www.lan", "AAAA", ["fd00::100"]],
    ["tasks.web", "A", ["10.0.1.5"]],
    ["tasks.www", "A", ["10.0.1.5"]],
    ["web.5.t5", "A", ["10.0.1.5"]],
    ["web.6.t6", "A", ["10.0.1.6"]],
    ["host6", "AAAA", ["fd00::6"]],
    ["web.7.t7", "A", []],
    ["rr", "A", ["10.0.1.8"]],
    ["tasks.rr", "A", ["10.0.1.8"]],
    ["new", "A", []],
    ["tasks.new", "A", []],
    ["shell", "A", ["10.0.1.20"]],
    ["0a1b2c3d4e5f", "A", ["10.0.1.20"]],
    ["tasks.shell", "A", "foreign"],
    ["100.1.0.10.in-addr.arpa", "PTR", ["web.lan"]],
    ["5.1.0.10.in-addr.arpa", "PTR", ["web.5.t5.lan"]],
    ["7.1.0.10.in-addr.arpa", "PTR", "nothing"],
  ];
  for (const [name, type, expected] of rows) assert.deepEqual(ask(name, type), expected, name);
});

test("a paused or suspected replica keeps its own names, until a successor has them", () => {
  const suspect = { ...endpoint(7, "draining"), suspect: true as const };
  const beside = (...others: readonly MeshEndpoint[]) => {
    const db = { serviceID: "db", serviceName: "db", ports: [], endpoints: [suspect, ...others] };
    const ask = answers(networkNames({ ...NETWORK, services: [db] }));
    return ["web.7.t7", "host7", "db"].flatMap((name) => ask(name));
  };
  assert.deepEqual(beside(endpoint(5)), ["10.0.1.7", "10.0.1.7", "10.0.1.5"]);
  const successor = { ...endpoint(8, "starting"), aliases: ["host7"] };
  assert.deepEqual(beside(endpoint(5), successor), ["10.0.1.7", "10.0.1.8", "10.0.1.5"]);
});

test("beside ready tasks, a service's own tasks find starting ones too, and other clients do not", () => {
  const begun = { ...endpoint(6, "starting"), begun: true as const };
  const endpoints = [endpoint(5), begun, endpoint(7, "starting"), endpoint(8, "draining")];
  const db = { serviceID: "db", serviceName: "db", ports: [], endpoints };
  const ask = answers(networkNames({ ...NETWORK, services: [db] }));
  const members = ["10.0.1.5", "10.0.1.6"];
  const rows: [string, string, unknown][] = [
    ["a ready task", "10.0.1.5", members],
    ["a starting task", "fd00::6", members],
    ["a draining task", "10.0.1.8", ["10.0.1.5"]],
    ["another client", "10.0.1.20", ["10.0.1.5"]],
  ];
  for (const [what, client, expected] of rows) {
    for (const name of ["db", "tasks.db", "tasks.db.lan"]) {
      assert.deepEqual(ask(name, "A", client), expected, `${what} asks for ${name}`);
    }
  }
  assert.deepEqual(ask("_7000._tcp.tasks.db", "SRV", "10.0.1.5"), [
    "web.5.t5.lan:7000",
    "web.6.t6.lan:7000",
  ]);
});

test("without a ready task, everyone finds the starting ones whose container runs", () => {
  const begun = { ...endpoint(6, "starting"), begun: true as const };
  const endpoints = [begun, endpoint(7, "starting")];
  const db = { serviceID: "db", serviceName: "db", ports: [], endpoints };
  const ask = answers(networkNames({ ...NETWORK, services: [db] }));
  for (const name of ["db", "tasks.db"]) assert.deepEqual(ask(name), ["10.0.1.6"]);
});

test("while the only task is being replaced, its names already resolve to the next task", () => {
  const endpoints = [endpoint(5, "draining"), endpoint(6, "starting")];
  const service = { serviceID: "db", serviceName: "db", ports: [], endpoints };
  const ask = (awaited: object) =>
    answers(networkNames({ ...NETWORK, services: [{ ...service, ...awaited }] }));
  for (const name of ["db", "tasks.db"]) {
    assert.deepEqual(ask({})(name), []);
    assert.deepEqual(ask({ awaited: true })(name), ["10.0.1.6"]);
  }
});

test("in several networks: a service that is in the first, and has no task there yet, is found in the next", () => {
  const inNetwork = (at: number, endpoints: readonly MeshEndpoint[]): OverlayNetwork => ({
    ...NETWORK,
    networkID: `${at}`,
    name: `net${at}`,
    containers: [],
    services: [
      {
        serviceID: "web",
        serviceName: "web",
        ports: [],
        virtualIPs: [`10.0.${at}.2`],
        endpoints,
      },
    ],
  });
  const rows: [string, readonly MeshEndpoint[], readonly MeshEndpoint[], string][] = [
    ["none in the first", [], [endpoint(5)], "10.0.2.2"],
    ["starting in the first", [endpoint(5, "starting")], [endpoint(6)], "10.0.2.2"],
    ["the last drains in the first", [endpoint(5, "draining")], [endpoint(6)], "10.0.2.2"],
    ["in both", [endpoint(5)], [endpoint(5)], "10.0.1.2"],
    ["nowhere", [], [], "10.0.1.2"],
  ];
  for (const [what, first, second, expected] of rows) {
    const ask = answers(
      networkNames(inNetwork(1, first)),
      false,
      networkNames(inNetwork(2, second)),
    );
    assert.deepEqual(ask("web"), [expected], what);
    assert.deepEqual(ask("web.net1"), ["10.0.1.2"], what);
  }
});

test("in several networks: a service without tasks is not taken for another that has its name in the next, as stacks' services have", () => {
  const service = (serviceName: string, at: number, endpoints: readonly MeshEndpoint[]) => ({
    serviceID: serviceName,
    serviceName,
    ports: [],
    aliases: ["api"],
    endpoints,
    virtualIPs: [`10.0.${at}.2`],
  });
  const own = {
    ...NETWORK,
    name: "a_default",
    containers: [],
    services: [service("a_api", 1, [])],
  };
  const others = [service("b_api", 2, [endpoint(6)])];
  for (const services of [others, [service("a_api", 3, []), ...others]]) {
    const shared = { ...NETWORK, name: "shared", containers: [], services };
    const ask = answers(networkNames(own), false, networkNames(shared));
    assert.deepEqual(ask("api"), ["10.0.1.2"]);
    assert.deepEqual(ask("_80._tcp.api", "SRV"), ["a_api.a_default:80"]);
  }
});

const node = (index: number): MeshNode => ({
  nodeID: `n${index}`,
  index,
  overlayAddress: `10.255.0.${index + 1}`,
  addresses: [],
  underlayAddress: `192.168.99.10${index}`,
});

test("outside: only addresses where a port is answered have its name", () => {
  const at = (index: number, more: Partial<MeshNode> = {}): MeshNode => ({
    ...node(index),
    addresses: [`10.7.0.${index}`, `192.168.99.10${index}`, `fd07::${index}`],
    ...more,
  });
  const edge = { name: "eth1", addresses: ["10.7.0.2", "fd07::2"] };
  const tcp = { protocol: "tcp", targetPort: 80 } as const;
  const service = (name: string, rest: Partial<MeshService>) => ({
    serviceID: name,
    serviceName: name,
    endpoints: [],
    ports: [],
    ...rest,
  });
  const mesh: Mesh = {
    revision: 1,
    nodes: [
      at(1, { publishDefault: ["10.7.0.0/16"] }),
      at(2, { interfaces: [edge] }),
      at(3, { publishDefault: ["127.0.0.0/8"] }),
      at(4, { publishDefault: ["eth7"], down: true }),
    ],
    networks: [
      makeIngress({
        services: [
          service("plain", { ports: [{ ...tcp, publishedPort: 80 }] }),
          service("edge", { ports: [{ ...tcp, publishedPort: 81, boundTo: ["eth1"] }] }),
          service("lan", { ports: [{ ...tcp, publishedPort: 82, boundTo: ["10.7.0.0/24"] }] }),
          service("open", { ports: [{ ...tcp, publishedPort: 83, boundTo: ["0.0.0.0/0"] }] }),
          service("two", {
            ports: [
              { ...tcp, publishedPort: 84, boundTo: ["10.7.0.0/24", "fd07::/64"] },
              { ...tcp, targetPort: 443, publishedPort: 85, boundTo: ["fd07::/64"] },
            ],
          }),
          service("host", {
            published: [
              { ...tcp, taskID: "a", publishedPort: 86, nodeIndex: 2, boundTo: ["eth1"] },
              { ...tcp, taskID: "b", publishedPort: 86, nodeIndex: 1, boundTo: ["eth1"] },
            ],
          }),
        ],
      }),
    ],
  };
  const init = { zone: "weft", listen: [] };
  const corrected = correctedMesh(mesh, new Map());
  const set = zoneNames(corrected, init);
  const ask = answers(set, true);
  const rows: [string, string, unknown][] = [
    ["1.nodes.weft", "A", ["10.7.0.1"]],
    ["3.nodes.weft", "A", []],
    ["plain.weft", "A", ["10.7.0.1", "192.168.99.102"]],
    ["_80._tcp.plain.weft", "SRV", ["1.nodes.weft:80", "2.nodes.weft:80"]],
    ["edge.weft", "A", ["10.7.0.2"]],
    ["edge.weft", "AAAA", ["fd07::2"]],
    ["_80._tcp.edge.weft", "SRV", ["2.81-tcp.edge.nodes.weft:81"]],
    ["_81._tcp.edge.weft", "SRV", ["2.81-tcp.edge.nodes.weft:81"]],
    ["2.81-tcp.edge.nodes.weft", "A", ["10.7.0.2"]],
    ["lan.weft", "A", ["10.7.0.1", "10.7.0.2", "10.7.0.3"]],
    ["open.weft", "A", ["192.168.99.101", "192.168.99.102", "192.168.99.103"]],
    ["two.weft", "A", []],
    ["two.weft", "AAAA", ["fd07::1", "fd07::2", "fd07::3"]],
    ["1.84-tcp.two.nodes.weft", "A", ["10.7.0.1"]],
    ["host.weft", "A", ["10.7.0.2"]],
    ["_80._tcp.host.weft", "SRV", ["2.86-tcp.host.nodes.weft:86"]],
  ];
  for (const [name, type, expected] of rows) assert.deepEqual(ask(name, type), expected, name);
  assert.equal(zoneNames(corrected, init).groups.at(-1), set.groups.at(-1));
});

test("outside: all nodes that answer for the ingress mode, and nodes with a live task for host mode", () => {
  const mesh: Mesh = {
    revision: 1,
    nodes: [node(1), node(2), { ...node(3), down: true }],
    networks: [
      makeIngress({
        services: [
          {
            serviceID: "web",
            serviceName: "my-web",
            endpoints: [],
            ports: [{ protocol: "tcp", publishedPort: 8080, targetPort: 80 }],
          },
          {
            serviceID: "dns",
            serviceName: "dns",
            endpoints: [],
            ports: [],
            published: [
              { taskID: "a", protocol: "udp", publishedPort: 32_001, targetPort: 53, nodeIndex: 2 },
              { taskID: "b", protocol: "udp", publishedPort: 32_002, targetPort: 53, nodeIndex: 2 },
            ],
          },
          { serviceID: "new", serviceName: "new", endpoints: [], ports: [] },
        ],
      }),
    ],
  };
  const corrected = correctedMesh(mesh, new Map());
  const set = zoneNames(corrected, { zone: "weft", listen: ["127.0.0.1:9353"] });
  const ask = answers(set, true);
  const rows: [string, string, unknown][] = [
    ["my-web.weft", "A", ["192.168.99.101", "192.168.99.102"]],
    ["_80._tcp.my-web.weft", "SRV", ["1.nodes.weft:8080", "2.nodes.weft:8080"]],
    ["_8080._tcp.my-web.weft", "SRV", ["1.nodes.weft:8080", "2.nodes.weft:8080"]],
    ["_80._udp.my-web.weft", "SRV", []],
    ["dns.weft", "A", ["192.168.99.102"]],
    ["_53._udp.dns.weft", "SRV", ["2.nodes.weft:32001", "2.nodes.weft:32002"]],
    ["new.weft", "A", []],
    ["_80._tcp.new.weft", "SRV", []],
    ["none.weft", "A", "nothing"],
    ["my-web", "A", "foreign"],
  ];
  for (const [name, type, expected] of rows) assert.deepEqual(ask(name, type), expected, name);
  const without = correctedMesh(mesh, new Map([["a", { state: "gone" }]]));
  const hidden = answers(zoneNames(without, { zone: "weft", listen: [] }), true);
  assert.deepEqual(hidden("_53._udp.dns.weft", "SRV"), ["2.nodes.weft:32002"]);
  const again = zoneNames(correctedMesh({ ...mesh, revision: 2 }, new Map()), {
    zone: "weft",
    listen: [],
  });
  assert.equal(again.groups.at(-1), set.groups.at(-1), "what did not change is the same value");
});

test("names that are invalid in DNS are left out, and the others are published", () => {
  const long = "x".repeat(75);
  const [web] = NETWORK.services;
  const network: OverlayNetwork = {
    ...NETWORK,
    services: web === undefined ? [] : [{ ...web, aliases: ["db.", "my db", long] }],
    containers: [{ ...endpoint(20), taskName: long, aliases: ["shell"] }],
  };
  const set = networkNames(network);
  for (const group of set.groups) assert.doesNotThrow(() => decodeGroup(group));
  const ask = answers(set);
  assert.deepEqual(ask("db"), ["10.0.1.100"]);
  assert.deepEqual(ask("shell"), ["10.0.1.20"]);
});

test("a hostname that is its service's own name is no way around the virtual IP", () => {
  const [web] = NETWORK.services;
  assert.ok(web);
  const endpoints = [{ ...endpoint(5), aliases: ["web", "WWW", "host5"] }];
  const ask = answers(networkNames({ ...NETWORK, services: [{ ...web, endpoints }] }));
  assert.deepEqual(
    [ask("web"), ask("www"), ask("host5")],
    [["10.0.1.100"], ["10.0.1.100"], ["10.0.1.5"]],
  );
});

test("every task of the largest service that the API allows has its names", () => {
  const [web] = NETWORK.services;
  assert.ok(web);
  const endpoints = Array.from({ length: 50_000 }, (_, at) => {
    const taskID = at.toString(36).padStart(25, "0").split("").reverse().join("");
    const aliases = Array.from({ length: 3 }, (_none, alias) => `alias${alias}.${taskID}`);
    const own = { taskID, taskName: `web.${at}.${taskID}`, aliases };
    return { ...endpoint(5), ...own, address: `10.1.${at >> 8}.${at & 255}` };
  });
  const set = networkNames({ ...NETWORK, services: [{ ...web, endpoints }] });
  const sizes = set.groups.map((group) => JSON.stringify(group).length);
  assert.ok(Math.max(...sizes) < BODY_BYTES_MAX, `${Math.max(...sizes)}`);
  const ask = answers(set);
  const last = endpoints.at(-1);
  assert.deepEqual(ask(last?.taskName ?? ""), [last?.address]);
  assert.deepEqual(ask(last?.aliases[2] ?? ""), [last?.address]);

  const [first, ...others] = endpoints;
  assert.ok(first);
  const changed = [{ ...first, state: "draining" as const }, ...others];
  const next = networkNames({ ...NETWORK, services: [{ ...web, endpoints: changed }] });
  const before = new Map(set.groups.map((group) => [group.id, group]));
  const different = next.groups.filter((group) => !isDeepStrictEqual(before.get(group.id), group));
  assert.equal(different.length, 2, "the service's own group and that of the task");
});
