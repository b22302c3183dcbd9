import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { type MeshService, NODE_INDEX_MAX } from "../../../shared/mesh/mesh.ts";
import type { Outcome, Probe } from "../../../shared/mesh/trace-result.ts";
import { desired } from "../desired/desired.ts";
import { JUMP_PEERS_MIN } from "../desired/reply-routes.ts";
import {
  makeEndpoint,
  makeFacts,
  makeNode,
  makeService,
  makeView,
} from "../testing/datapath-views.ts";
import type { TracedHost } from "./packet-trace.ts";
import { trace } from "./packet-trace.ts";

const NODES = [1, 2, 3].map(makeNode);
const TASK_1 = { address: "10.255.0.8", nodeIndex: 1, link: "wv8" };
const TASK_2 = { address: "10.255.0.9", nodeIndex: 2, link: "wv9" };
const TASK_3 = { address: "10.255.0.10", nodeIndex: 3, link: "wv10" };
const TASKS = [TASK_1, TASK_2, TASK_3];
const CLIENT = "192.168.99.200";
const ON_1 = 8080;
const ON_2 = 8081;
const NONE = 8082;

const SERVICES = [
  makeService(ON_1, { endpoints: [makeEndpoint(TASK_1)] }),
  makeService(ON_2, { endpoints: [makeEndpoint(TASK_2)] }),
  makeService(NONE, { endpoints: [] }),
];

function mesh(
  services: readonly MeshService[] = SERVICES,
  more: { readonly reservesTooWidely?: true } = {},
  nodes = NODES,
): TracedHost[] {
  return nodes.map((node) => {
    const localLinks = TASKS.filter((task) => task.nodeIndex === node.index);
    const peers = nodes.filter((other) => other !== node);
    const view = { ...makeView({ self: node, peers, services, localLinks }), ...more };
    return { node, state: desired(view, makeFacts(view)) };
  });
}

const outside = (host: string) => ({ host, link: "eth0" });

function probe(from: Probe["from"], source: string, destination: string, port: number): Probe {
  return { from, source, destination, port, protocol: "tcp" };
}

function task(at: string, to: string, seenAs: string, replyThrough: string): Outcome {
  return { kind: "task", at, to: `${to}:80`, seenAs, replyThrough };
}

const H1 = "192.168.99.100";
const H2 = "192.168.99.101";
const H3 = "192.168.99.102";
const OVERLAY_1 = "10.255.0.2";

const CELLS: readonly (readonly [name: string, probe: Probe, outcome: Outcome])[] = [
  [
    "outside, task here",
    probe(outside("n1"), CLIENT, H1, ON_1),
    task("n1", TASK_1.address, CLIENT, "n1"),
  ],
  [
    "outside, task elsewhere",
    probe(outside("n1"), CLIENT, H1, ON_2),
    task("n2", TASK_2.address, CLIENT, "n1"),
  ],
  ["outside, no task", probe(outside("n1"), CLIENT, H1, NONE), { kind: "refused", at: "n1" }],
  [
    "outside, a port that is no service's",
    probe(outside("n1"), CLIENT, H1, 22),
    { kind: "process", at: "n1" },
  ],
  [
    "the entry host by 127.0.0.1",
    probe({ process: "n1" }, "127.0.0.1", "127.0.0.1", ON_2),
    task("n2", TASK_2.address, OVERLAY_1, "n1"),
  ],
  [
    "the entry host by its LAN address",
    probe({ process: "n1" }, H1, H1, ON_2),
    task("n2", TASK_2.address, H1, "n1"),
  ],
  ["another member", probe(outside("n1"), H3, H1, ON_2), task("n2", TASK_2.address, H3, "n1")],
  [
    "the task's own host",
    probe(outside("n1"), H2, H1, ON_2),
    task("n2", TASK_2.address, OVERLAY_1, "n1"),
  ],
  [
    "a task that reaches itself",
    probe({ host: "n1", link: "wv8" }, TASK_1.address, H1, ON_1),
    task("n1", TASK_1.address, OVERLAY_1, "n1"),
  ],
  [
    "a task that reaches another",
    probe({ host: "n1", link: "wv8" }, TASK_1.address, H1, ON_2),
    task("n2", TASK_2.address, TASK_1.address, "n1"),
  ],
  [
    "a task that goes out",
    probe({ host: "n1", link: "wv8" }, TASK_1.address, "9.9.9.9", 443),
    { kind: "gone", at: "n1", source: H1 },
  ],
  [
    "straight to a task's port",
    probe(outside("n2"), CLIENT, TASK_2.address, 80),
    { kind: "dropped", at: "n2", in: "forward" },
  ],
  [
    "a task straight to another task's target port",
    probe({ host: "n1", link: "wv8" }, TASK_1.address, TASK_2.address, 80),
    { kind: "dropped", at: "n1", in: "forward" },
  ],
  [
    "a host straight to the target port of another node's task",
    probe({ process: "n1" }, OVERLAY_1, TASK_2.address, 80),
    task("n2", TASK_2.address, OVERLAY_1, "n1"),
  ],
  [
    "a host straight to another port of that task",
    probe({ process: "n1" }, OVERLAY_1, TASK_2.address, 5432),
    { kind: "refused", at: "n1" },
  ],
  [
    "to a task that is no more",
    probe(outside("n1"), CLIENT, "10.255.0.77", 80),
    { kind: "refused", at: "n1" },
  ],
  [
    "127.0.0.1 from a task",
    probe({ host: "n1", link: "wv8" }, TASK_1.address, "127.0.0.1", ON_1),
    { kind: "dropped", at: "n1", in: "prerouting" },
  ],
];

describe("the way of a packet", () => {
  for (const [name, one, outcome] of CELLS) {
    it(name, () => assert.deepEqual(trace(mesh(), one).outcome, outcome));
  }

  it("is the same in a cluster whose size adds routing rules", () => {
    const nodes = Array.from({ length: JUMP_PEERS_MIN + 1 }, (_, at) => ({
      ...makeNode(at + 1),
      // The tasks have the addresses of the later nodes.
      ...(at >= NODES.length && { overlayAddress: `10.255.1.${at}` }),
    }));
    const hosts = mesh(SERVICES, {}, nodes);
    for (const [name, one, outcome] of CELLS)
      assert.deepEqual(trace(hosts, one).outcome, outcome, name);
  });

  it("has no source in the ingress subnet at the port of a host name", () => {
    const http = { hosts: ["shop.test"], port: 80, tls: "off" } as const;
    const hosts = mesh([makeService(ON_2, { endpoints: [makeEndpoint(TASK_2)], routes: [http] })]);
    const hidden = task("n2", TASK_2.address, "192.0.0.8", "n1");
    for (const one of [
      probe({ process: "n1" }, "127.0.0.1", "127.0.0.1", ON_2),
      probe(outside("n1"), H2, H1, ON_2),
      probe({ host: "n1", link: "wv8" }, TASK_1.address, H1, ON_2),
      probe({ process: "n1" }, OVERLAY_1, TASK_2.address, 80),
    ])
      assert.deepEqual(trace(hosts, one).outcome, hidden);
    const client = trace(hosts, probe(outside("n1"), CLIENT, H1, ON_2)).outcome;
    assert.deepEqual(client, task("n2", TASK_2.address, CLIENT, "n1"));
  });

  it("is described step by step", () => {
    assert.deepEqual(trace(mesh(), probe(outside("n1"), H2, H1, ON_2)).steps, [
      "n1: forwarded to 10.255.0.9:80",
      "n1: from 10.255.0.2 instead of 192.168.99.101",
      "n1: to n2 by weft0",
      "n2: conntrack zone 1, by the sender's MAC 02:42:0a:ff:00:02",
      "n2: to task 10.255.0.9:80 by wv9, from 10.255.0.2",
      "n2: its reply is marked 0x40010000 and goes back to n1 by weft0",
    ]);
  });

  it("does not end at a draining task while another one is live", () => {
    const endpoints = [makeEndpoint({ ...TASK_1, state: "draining" }), makeEndpoint(TASK_2)];
    const hosts = mesh([makeService(ON_1, { endpoints })]);
    const outcome = trace(hosts, probe(outside("n1"), CLIENT, H1, ON_1)).outcome;
    assert.deepEqual(outcome, task("n2", TASK_2.address, CLIENT, "n1"));
  });

  it("does not end at the starting task of a host-mode port, nor with a refusal", () => {
    const port = { protocol: "tcp", publishedPort: 9000, targetPort: 80, taskID: "t" } as const;
    const ends = [false, true].map((awaited) => {
      const hostPorts = [{ ...port, address: TASK_1.address, awaited }];
      const view = makeView({ hostPorts, localLinks: [TASK_1] });
      const host = { node: view.self, state: desired(view, makeFacts(view)) };
      return trace([host], probe(outside("n1"), CLIENT, H1, 9000)).outcome;
    });
    assert.deepEqual(ends, [
      task("n1", TASK_1.address, CLIENT, "n1"),
      { kind: "dropped", at: "n1", in: "input" },
    ]);
  });

  it("ends at a local process that has the port of an awaited service", () => {
    const services = [{ ...makeService(NONE, { endpoints: [] }), awaited: true as const }];
    const ends = [new Set([`tcp/${NONE}`]), new Set<string>()].map((reservedPorts) => {
      const view = makeView({ services, reservedPorts });
      const host = { node: view.self, state: desired(view, makeFacts(view)) };
      return trace([host], probe({ process: "n1" }, "127.0.0.1", "127.0.0.1", NONE)).outcome;
    });
    assert.deepEqual(ends, [
      { kind: "dropped", at: "n1", in: "output" },
      { kind: "process", at: "n1" },
    ]);
  });

  it("has nothing of the mesh if the port is not reserved", () => {
    const node = NODES[0];
    assert(node !== undefined);
    const view = makeView({ services: SERVICES, reservedPorts: new Set() });
    const hosts = [{ node, state: desired(view, makeFacts(view)) }];
    const outcome = trace(hosts, probe(outside("n1"), CLIENT, H1, ON_2)).outcome;
    assert.deepEqual(outcome, { kind: "process", at: "n1" });
  });

  it("ends with a refusal for clients outside the port's allowed networks", () => {
    const [port] = makeService(ON_2).ports;
    assert(port !== undefined);
    const ports = [{ ...port, allowedSources: ["192.168.99.128/25", "10.9.0.1"] }];
    const hosts = mesh([makeService(ON_2, { ports, endpoints: [makeEndpoint(TASK_2)] })]);
    const through = (from: Probe["from"], source: string) =>
      trace(hosts, probe(from, source, H1, ON_2)).outcome;
    const forwarded = task("n2", TASK_2.address, CLIENT, "n1");
    assert.deepEqual(through(outside("n1"), CLIENT), forwarded);
    assert.deepEqual(through(outside("n1"), "10.9.0.2"), { kind: "refused", at: "n1" });
    // Access limits do not apply to local processes.
    assert.equal(through({ process: "n1" }, H1).kind, "task");
  });

  it("ends at the host's own processes at addresses where the port is not answered", () => {
    const [port] = makeService(ON_2).ports;
    assert(port !== undefined);
    const ports = [{ ...port, boundTo: [H2] }];
    const services = [makeService(ON_2, { ports, endpoints: [makeEndpoint(TASK_2)] })];
    const through = (from: Probe["from"], to: string, hosts = mesh(services)) =>
      trace(hosts, probe(from, CLIENT, to, ON_2)).outcome;
    // An earlier keeper listens there, and must not get the client.
    const withOldKeeper = mesh(services, { reservesTooWidely: true });
    assert.deepEqual(through(outside("n1"), H1, withOldKeeper), { kind: "refused", at: "n1" });
    assert.deepEqual(through(outside("n1"), H1), { kind: "process", at: "n1" });
    assert.equal(through(outside("n2"), H2).kind, "task");
    assert.deepEqual(through({ process: "n1" }, H1), { kind: "process", at: "n1" });
  });

  it("ends at a live task, at a different one through each node, and returns through the same node", async () => {
    const hosts = mesh([makeService(ON_1, { endpoints: TASKS.map(makeEndpoint) })]);
    await fc.assert(
      fc.property(fc.nat({ max: 2 }), (number) => {
        const reached = NODES.map((node) => {
          const entry = probe(outside(node.nodeID), CLIENT, node.underlayAddress, ON_1);
          const { outcome } = trace(hosts, entry, () => number);
          const target = TASKS.find(({ address }) => address === addressOf(outcome));
          assert(target !== undefined);
          const expected = task(`n${target.nodeIndex}`, target.address, CLIENT, node.nodeID);
          assert.deepEqual(outcome, expected);
          return target;
        });
        assert.equal(new Set(reached).size, TASKS.length);
      }),
    );
  });
});

function addressOf(outcome: Outcome): string | undefined {
  return outcome.kind === "task" ? outcome.to.split(":")[0] : undefined;
}

it("a reply returns through the entry node, whichever bits its index has", () => {
  for (const index of [1, 15, 16, 17, 4_096, NODE_INDEX_MAX]) {
    const nodes = [{ ...makeNode(1), index }, makeNode(2)];
    const hosts = nodes.map((node, at) => {
      const [peers, localLinks] = [nodes.toSpliced(at, 1), at === 0 ? [] : [TASK_2]];
      const view = makeView({ self: node, peers, services: SERVICES.slice(1), localLinks });
      return { node, state: desired(view, makeFacts(view)) };
    });
    const { outcome } = trace(hosts, probe(outside("n1"), CLIENT, H1, ON_2));
    assert.deepEqual(outcome, task("n2", TASK_2.address, CLIENT, "n1"), `index ${index}`);
  }
});

describe("a host that has joined again, and has the address of its former node", () => {
  const [entry = assert.fail(), second = assert.fail()] = mesh();
  const twin = { ...makeNode(4), underlayAddress: H2 };
  const packet = probe(outside("n1"), CLIENT, H1, ON_2);

  it("gets the packets for its own tasks", () => {
    const { steps } = trace([entry], packet, () => 0, [twin, second.node]);
    assert.equal(steps.at(-1), "n1: to n2 by weft0");
  });

  it("does not take the packets for the former node's tasks", () => {
    const { outcome } = trace([entry, { ...second, node: twin }], packet, () => 0);
    assert.equal(outcome.kind, "dropped");
  });
});
