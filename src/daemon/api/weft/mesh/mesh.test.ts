import assert from "node:assert/strict";
import { it } from "node:test";
import { createMemoryStore } from "../../../../manager/store/testing/memory-store.ts";
import { makeNode, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import type { KernelMesh } from "../../../../shared/mesh/kernel-mesh.ts";
import type { MeshService } from "../../../../shared/mesh/mesh.ts";
import { makeIngress } from "../../../../shared/mesh/testing/mesh-parts.ts";
import type { MeshSurvey } from "../../../../shared/protocol/assignment.ts";
import { meshAnswer } from "./mesh.ts";
import { knownInStore } from "./mesh-source.ts";

const node = (nodeID: string, index: number) => ({
  nodeID,
  index,
  underlayAddress: `192.168.99.${index}`,
  overlayAddress: `10.255.0.${index}`,
  addresses: [],
});

const service = (serviceID: string, publishedPort: number, addresses: string[]): MeshService => ({
  serviceID,
  serviceName: serviceID,
  ports: [{ protocol: "tcp", publishedPort, targetPort: 80 }],
  endpoints: addresses.map((address, at) => ({
    taskID: `${serviceID}-${at}`,
    address,
    nodeIndex: 1,
    state: address.endsWith(".99") ? "draining" : "live",
  })),
});

const kernel = (change: Partial<KernelMesh>): KernelMesh => ({
  revision: 7,
  ports: [],
  routed: [],
  connections: {},
  ...change,
});

const SURVEY: MeshSurvey = {
  mesh: {
    revision: 7,
    nodes: [node("n1", 1), node("n2", 2)],
    networks: [
      makeIngress({
        services: [
          service("web", 8080, ["10.255.0.10", "10.255.0.99"]),
          service("db", 8081, ["10.255.0.10"]),
        ],
      }),
    ],
  },
  kernels: new Map([
    [
      "n1",
      kernel({
        ports: [{ protocol: "tcp", publishedPort: 8080, live: ["10.255.0.10"] }],
        routed: ["10.255.0.10", "10.255.0.99"],
        connections: { "10.255.0.99": 3 },
      }),
    ],
    // The node does not answer the same port of another protocol.
    ["n2", kernel({ ports: [{ protocol: "udp", publishedPort: 8080, live: ["10.255.0.10"] }] })],
  ]),
};

async function known() {
  const store = createMemoryStore();
  await store.update((tx) => {
    tx.put("node", makeNode({ id: "n1" }));
    tx.put("task", makeTask({ id: "web-0", slot: 4 }));
  });
  return knownInStore(store.view(), 0);
}

it("shows each endpoint of each port as each node's kernel has it", async () => {
  const { Services } = meshAnswer(SURVEY, await known());
  const seen = Services.flatMap(({ Name, Ports }) =>
    Ports.flatMap(({ Endpoints }) =>
      Endpoints.map(({ Address, Slot, Kernels }) => [Name, Address, Slot, Kernels]),
    ),
  );
  const state = (State: string, Connections = 0) => ({ State, Connections });
  assert.deepEqual(seen, [
    ["web", "10.255.0.10", 4, { n1: state("live"), n2: state("hidden") }],
    ["web", "10.255.0.99", undefined, { n1: state("draining", 3), n2: state("hidden") }],
    // The managers want it live, and n1 only keeps its route: n1 cannot reach it.
    ["db", "10.255.0.10", undefined, { n1: state("hidden"), n2: state("hidden") }],
  ]);
});

it("shows which node does not answer a port, and why", async () => {
  const store = createMemoryStore();
  const reason = "address already in use";
  const problem = { protocol: "tcp", publishedPort: 8081, reason } as const;
  await store.update((tx) =>
    tx.put("node", { ...makeNode({ id: "n2" }), portProblems: [problem] }),
  );
  const { Nodes } = meshAnswer(SURVEY, knownInStore(store.view(), 0));
  const expected = [{ Protocol: "tcp", PublishedPort: 8081, Reason: reason }];
  assert.deepEqual(
    Nodes.map(({ Unanswered }) => Unanswered),
    [undefined, expected],
  );
});

it("shows a single service on request", async () => {
  const { Services, Nodes } = meshAnswer(SURVEY, await known(), "db");
  assert.deepEqual([Services.map(({ Name }) => Name), Nodes.length], [["db"], 2]);
});

it("shows a balanced service's shares, and equal ones for a node that reports none", async () => {
  const live = ["10.255.0.10", "10.255.0.11"];
  const web = { ...service("web", 8080, live), balance: { canaryPercent: 5 } };
  const port = { protocol: "tcp", publishedPort: 8080, live } as const;
  const survey = {
    mesh: { ...SURVEY.mesh, networks: [makeIngress({ services: [web] })] },
    kernels: new Map([
      ["n1", kernel({ ports: [{ ...port, shares: [0.05, 0.95] }] })],
      ["n2", kernel({ ports: [port] })],
    ]),
  };
  const [shown = assert.fail()] = meshAnswer(survey, await known()).Services;
  assert.deepEqual(shown.Balance, ["the canary gets 5% of new connections"]);
  assert.deepEqual(
    shown.Ports[0]?.Endpoints.flatMap(({ Kernels }) =>
      Object.values(Kernels).map((one) => one.Percent),
    ),
    [5, 50, 95, 50],
  );
});
