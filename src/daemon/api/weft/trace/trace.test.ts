/** `/weft/trace` over three nodes whose kernels are as they should be, but for what a test does to them. */

import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, it } from "node:test";
import { present } from "../../../../base/data/defined.ts";
import { desired } from "../../../../node/datapath/desired/desired.ts";
import type { InterfaceAddresses } from "../../../../node/datapath/desired/publish-interfaces.ts";
import * as testing from "../../../../node/datapath/testing/datapath-views.ts";
import { hostTrace } from "../../../../node/datapath/trace/host-trace.ts";
import { makeNode, makeService, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { ipv6Of } from "../../../../shared/mesh/ipv6.ts";
import type { MeshPort } from "../../../../shared/mesh/mesh.ts";
import { makeIngress } from "../../../../shared/mesh/testing/mesh-parts.ts";
import type { TraceQuestion } from "../../../../shared/mesh/trace-result.ts";
import type { NodeTrace } from "../../../../shared/protocol/assignment.ts";
import { ask } from "../../testing/fake-engine-api.ts";
import { FakeBackend } from "../../testing/fake-manager.ts";
import { LoopbackApi } from "../../testing/loopback-api.ts";
import type { ServiceTraceAnswer, TraceAnswer } from "./trace.ts";

const REVISION = 7;
const TASKS = [
  { taskID: "t1", address: "10.255.0.8", nodeIndex: 1 },
  { taskID: "t2", address: "10.255.0.9", nodeIndex: 2 },
];
const NODES = [1, 2, 3].map(testing.makeNode);
const CLIENT = "192.168.99.200";

let api: LoopbackApi;
let backend: FakeBackend;
let host: string;
/** The service at port 8080. */
let limits: Pick<MeshPort, "allowedSources" | "boundTo">;
let interfaces: InterfaceAddresses;
let live: readonly string[];
let isAwaited: boolean;
let silent: string;
let isHeld: boolean;
let ipv6Ports: readonly string[];

beforeEach(async () => {
  [limits, live, silent, isHeld] = [{}, ["t1", "t2"], "", true];
  ipv6Ports = [];
  isAwaited = false;
  interfaces = new Map();
  backend = new FakeBackend();
  backend.traces = traceOn;
  await backend.store.update((tx) => {
    for (const { nodeID, underlayAddress, addresses } of NODES) {
      const node = makeNode({ id: nodeID, hostname: `host-${nodeID}`, addr: underlayAddress });
      const description = node.description ?? assert.fail();
      tx.put("node", { ...node, description: { ...description, addresses } });
    }
    for (const { taskID, address, nodeIndex } of TASKS) {
      const network = { id: "ingress" } as never;
      const address6 = ipv6Of(testing.SUBNET6, "10.255.0.0/16", address);
      const addresses = [`${address}/16`, `${address6}/64`];
      const overlay = { id: "app", overlay: true } as never;
      const networksAttachments = [
        { network, addresses },
        { network: overlay, addresses: [`10.0.1.${nodeIndex + 2}/24`] },
      ];
      tx.put("task", makeTask({ id: taskID, nodeID: `n${nodeIndex}`, networksAttachments }));
    }
  });
  api = await LoopbackApi.start({ backend });
  ({ host } = api);
});
afterEach(async () => {
  await api[Symbol.asyncDispose]();
});

function traceOn(nodeID: string, question: TraceQuestion): NodeTrace {
  const self = NODES.find((node) => node.nodeID === nodeID);
  if (self === undefined || nodeID === silent) return { revision: REVISION };
  const endpoints = TASKS.map((task) =>
    testing.makeEndpoint({
      ...task,
      state: live.includes(task.taskID) ? "live" : "draining",
      ipv6Ports,
    }),
  );
  const service = testing.makeService(8080, { serviceName: "web", endpoints });
  const ports = service.ports.map((port) => ({ ...port, ...limits }));
  const here = TASKS.filter(({ nodeIndex }) => nodeIndex === self.index);
  const view = testing.makeView({
    self,
    revision: nodeID === "n2" ? REVISION - 1 : REVISION,
    peers: NODES.filter((node) => node !== self),
    services: [{ ...service, ports, ...present({ awaited: isAwaited }) }],
    localLinks: here.map(({ address }) => ({
      address,
      address6: ipv6Of(testing.SUBNET6, "10.255.0.0/16", address),
      link: `wv${address}`,
    })),
    ...(isHeld ? {} : { reservedPorts: new Set<string>() }),
  });
  const facts = { ...testing.makeFacts(view), interfaces };
  const wanted = desired(view, facts);
  return {
    revision: REVISION,
    trace: {
      ...hostTrace({ view, actual: wanted, wanted, addresses: [], interfaces }, question),
      offload: [{ path: "ports", reason: "forwarded", packets: self.index }],
    },
  };
}

async function trace(client: string, to: string, port = 8080): Promise<TraceAnswer> {
  const answer = await ask(host, `/weft/trace?client=${client}&to=${to}&port=${port}`);
  assert.equal(answer.status, 200, answer.text);
  return answer.json as unknown as TraceAnswer;
}

const endOf = ({ Ways }: TraceAnswer) => Ways.map(({ End }) => `${End.Kind}: ${End.Why}`);

describe("a packet's trace", () => {
  it("names the clients that get no answer because the cluster uses their address", async () => {
    const ends = async (client: string) => endOf(await trace(client, "host-n1")).join("\n");
    assert.match(await ends("10.0.1.77"), /^task: .*\ntask: .*$/);
    assert.match(await ends("10.0.1.4"), /^task: .*\ndropped: .*t2 .* address 10.0.1.4 itself/);
    assert.match(await ends("10.255.3.3"), /^(dropped: .* lies in the ingress network.*\n?){2}$/);
  });

  it("has the counters of flow offload once for each node on its paths", async () => {
    const counted = { Path: "ports", Reason: "forwarded" };
    assert.deepEqual((await trace(CLIENT, "host-n1")).Offload, [
      { NodeID: "n1", Hostname: "host-n1", ...counted, Packets: 1 },
      { NodeID: "n2", Hostname: "host-n2", ...counted, Packets: 2 },
    ]);
  });

  it("lists the hops to each endpoint, with its probability", async () => {
    const answer = await trace(CLIENT, "host-n1");
    assert.deepEqual(answer.Notes, [
      "host-n1 has reserved port 8080/tcp",
      "service web publishes it, 2 live and 0 draining endpoints",
    ]);
    const [here, there] = answer.Ways;
    assert.deepEqual([here?.OneOf, there?.OneOf], [2, 2]);
    assert.deepEqual(there?.Hops, [
      {
        NodeID: "n1",
        Hostname: "host-n1",
        Notes: [],
        Steps: ["forwarded to 10.255.0.9:80", "to host-n2 by weft0"],
      },
      {
        NodeID: "n2",
        Hostname: "host-n2",
        Notes: ["its kernel is at revision 6 of 7"],
        Steps: [
          "conntrack zone 1, by the sender's MAC 02:42:0a:ff:00:02",
          `to task 10.255.0.9:80 by wv10.255.0.9, from ${CLIENT}`,
          "its reply is marked 0x40010000 and goes back to host-n1 by weft0",
        ],
      },
    ]);
    assert.deepEqual(endOf(answer), [
      `task: task web.1.t1 at 10.255.0.8:80 sees the client ${CLIENT} and answers through host-n1`,
      `task: task web.1.t2 at 10.255.0.9:80 sees the client ${CLIENT} and answers through host-n1`,
    ]);
  });

  it("works from local processes, from members and from tasks on other nodes", async () => {
    const ends = async (client: string, to: string) => endOf(await trace(client, to))[1];
    const seenAs = (source: string, through: string) =>
      `task: task web.1.t2 at 10.255.0.9:80 sees the client ${source} and answers through ${through}`;
    assert.equal(await ends("host-n1", "127.0.0.1"), seenAs("10.255.0.2", "host-n1"));
    assert.equal(await ends("host-n1", "host-n1"), seenAs("192.168.99.100", "host-n1"));
    assert.equal(await ends("host-n3", "192.168.99.100"), seenAs("192.168.99.102", "host-n1"));
    assert.equal(await ends("host-n2", "host-n1"), seenAs("10.255.0.2", "host-n1"));
    // Leaves its own node as that node, and comes in by the LAN.
    assert.equal(await ends("10.255.0.8", "host-n3"), seenAs("192.168.99.100", "host-n3"));
  });

  it("works over IPv6, with direct forwarding and with the userspace proxy", async () => {
    const [here, there] = ["2001:db8:99::100", "2001:db8:99::101"];
    const client = "2001:db8:99::200";
    const seenAs = (at: string, source: string) =>
      `task: task web.1.t2 at ${at}:80 sees the client ${source} and answers through host-n1`;
    const relayed = await trace(client, here);
    assert.deepEqual(endOf(relayed)[1], seenAs("10.255.0.9", "10.255.0.2"));
    assert.match(relayed.Ways[1]?.Hops[0]?.Steps.join() ?? "", /, if the host's own INPUT rules/);
    ipv6Ports = ["tcp/80"];
    const answer = await trace("2001:DB8:99:0::200", "host-n1");
    assert.equal(answer.Destination, here);
    assert.deepEqual(answer.Ways[1]?.Hops[0]?.Steps, [
      "forwarded to [fd5a:9c3e:71b2::9]:80",
      "to host-n2 by weft0",
    ]);
    const seen = seenAs("[fd5a:9c3e:71b2::9]", client);
    assert.equal(endOf(answer)[1], seen);
    const near = await trace("fe80::1", here);
    assert.match(near.Ways[1]?.Hops[0]?.Steps.join() ?? "", /cannot forward packets from fe80::1/);
    const own = await trace("host-n1", "::1");
    assert.match(
      own.Ways[1]?.Hops[0]?.Steps.at(-1) ?? "",
      /^forwarded by its keeper to 127\.0\.0\.1:\d+: /,
    );
    assert.equal(endOf(own)[1], seenAs("10.255.0.9", "10.255.0.2"));
    const [member] = endOf(await trace("host-n2", here));
    assert.match(member ?? "", new RegExp(`sees the client ${there}`));
    const mixed = await ask(host, `/weft/trace?client=${CLIENT}&to=${here}&port=8080`);
    assert.equal(mixed.status, 400);
    assert.match(mixed.text, /different families/);
    limits = { allowedSources: ["10.0.0.0/8", "2001:db8:99::/64"] };
    assert.equal(endOf(await trace(client, here))[1], seen);
    limits = { allowedSources: ["10.0.0.0/8", "2001:db8:98::/64"] };
    assert.match(endOf(await trace(client, here))[0] ?? "", /^refused: .*::200 may not reach/);
  });

  it("explains the delay while the service's next task starts", async () => {
    [live, isAwaited] = [[], true];
    const [end] = endOf(await trace(CLIENT, "host-n1"));
    assert.match(end ?? "", /^dropped: host-n1 keeps .* next task of service web serves/);
  });

  it("explains a refused connection", async () => {
    limits = { allowedSources: ["10.0.0.0/8"] };
    const [notAllowed] = endOf(await trace(CLIENT, "host-n1"));
    assert.match(notAllowed ?? "", /^refused: .*200 may not reach service web .*publish\.allow/);
    limits = { boundTo: ["10.0.0.0/8"] };
    assert.match(
      endOf(await trace(CLIENT, "host-n1"))[0] ?? "",
      /not answered at 192\.168\.99\.100/,
    );
    limits = { boundTo: ["10.0.0.0/8", "eth1"] };
    interfaces = new Map([["eth1", ["192.168.99.77", "fd07::1"]]]);
    const elsewhere = await trace(CLIENT, "host-n1");
    assert.match(endOf(elsewhere)[0] ?? "", /not answered at 192\.168\.99\.100/);
    assert.ok(
      elsewhere.Notes.some((note) =>
        note.endsWith(
          "addresses in 10.0.0.0/8, and those of interface eth1 (now 192.168.99.77, fd07::1)",
        ),
      ),
      elsewhere.Notes.join("\n"),
    );
    interfaces = new Map([["eth1", ["192.168.99.100"]]]);
    assert.match(endOf(await trace(CLIENT, "host-n1"))[0] ?? "", /sees the client/);
    limits = {};
    live = [];
    assert.match(endOf(await trace(CLIENT, "host-n1"))[0] ?? "", /no live endpoint \(2 draining\)/);
  });

  it("explains a port without a service, and a port conflict", async () => {
    assert.match(
      endOf(await trace(CLIENT, "host-n1", 22))[0] ?? "",
      /no service publishes 22\/tcp/,
    );
    isHeld = false;
    const answer = await trace(CLIENT, "host-n1");
    assert.match(answer.Notes[0] ?? "", /host-n1 has not reserved port 8080\/tcp/);
    assert.match(endOf(answer)[0] ?? "", /has not reserved the port/);
    api.backend.traces = (nodeID, question) => {
      const reported = traceOn(nodeID, question);
      const found = reported.trace ?? assert.fail();
      return {
        ...reported,
        trace: { ...found, port: { ...found.port, problem: "in use by nginx" } },
      };
    };
    assert.match(
      endOf(await trace(CLIENT, "host-n1"))[0] ?? "",
      /a process of host-n1 .* by nginx/,
    );
  });

  it("shows existing connections, which bypass the rules", async () => {
    const asked: (number | undefined)[] = [];
    api.backend.traces = (nodeID, question) => {
      asked.push(question.clientPort);
      const reported = traceOn(nodeID, question);
      const found = reported.trace ?? assert.fail();
      const known = [{ state: "ESTABLISHED", to: "10.255.0.9:80" }];
      return { ...reported, trace: { ...found, known } };
    };
    const answer = await trace(`${CLIENT}&clientPort=40712`, "host-n1");
    assert.match(
      answer.Notes.at(-1) ?? "",
      /host-n1 has a connection .*ESTABLISHED.* continue to 10\.255\.0\.9:80/,
    );
    assert.deepEqual(asked, [40_712, undefined], "it is the entry's question alone");
  });

  it("ends at a node that does not answer", async () => {
    silent = "n2";
    const [here, there] = endOf(await trace(CLIENT, "host-n1"));
    assert.match(here ?? "", /^task/);
    assert.match(there ?? "", /^silent: host-n2 does not answer/);
  });

  for (const [client, to, port, words] of [
    ["nobody", "host-n1", "8080", /'nobody' is neither an address nor a node/],
    [CLIENT, "nowhere", "8080", /no node has the name, id or address 'nowhere'/],
    [CLIENT, "127.0.0.1", "8080", /only a node's own processes reach it/],
    ["127.0.0.1", "host-n1", "8080", /'127\.0\.0\.1' is neither/],
    ["fe80::1%25eth0", "host-n1", "8080", /without an interface/],
    [CLIENT, "host-n1", "0", /invalid port '0'/],
    [CLIENT, "host-n1", "80&clientPort=x", /invalid clientPort 'x'/],
  ] as const) {
    it(`is refused for ${client} to ${to}:${port}`, async () => {
      const answer = await ask(host, `/weft/trace?client=${client}&to=${to}&port=${port}`);
      assert.ok(answer.status === 400 || answer.status === 404, `${answer.status}`);
      assert.match((answer.json as { message: string }).message, words);
    });
  }

  it("ends even if a node reports endless paths", async () => {
    const packet = {
      source: CLIENT,
      destination: "10.255.0.9",
      protocol: "tcp",
      port: 80,
    } as const;
    const from = { host: "n2", link: "weft0", etherSource: "" };
    const outcome = { kind: "tunnel", at: "n2", to: "n2", packet: { ...packet, from } } as const;
    backend.traces = (nodeID, question) => {
      const sent = traceOn(nodeID, question);
      if (nodeID !== "n2" || sent.trace === undefined) return sent;
      const ways = Array.from({ length: 1_000 }, () => ({ steps: [], outcome }));
      return { ...sent, trace: { ...sent.trace, ways } };
    };
    const ends = endOf(await trace(CLIENT, "host-n2"));
    assert.equal(ends.at(-1), "circles: there are too many ways to follow");
  });
});

describe("a service's trace", () => {
  const service = testing.makeService(8080, { serviceID: "s1", serviceName: "web" });
  const mesh = {
    revision: REVISION,
    nodes: NODES,
    networks: [makeIngress({ services: [service] })],
  };

  async function traceService(query: string): Promise<ServiceTraceAnswer> {
    const answer = await ask(host, `/weft/trace?to=n1&${query}`);
    assert.equal(answer.status, 200, answer.text);
    return answer.json as unknown as ServiceTraceAnswer;
  }

  async function closePort(port: number): Promise<void> {
    const unserved = [{ protocol: "tcp", first: port, last: port }] as const;
    const findings = { listening: { served: [], unserved, instead: [] } };
    await backend.store.update((tx) => {
      const task = tx.get("task", "t1") ?? assert.fail();
      tx.put("task", { ...task, status: { ...task.status, findings } });
    });
  }

  beforeEach(async () => {
    backend.mesh = mesh;
    await backend.store.update((tx) => tx.put("service", makeService({ id: "s1", name: "web" })));
  });

  it("ends with a refusal at a task that does not listen on this target port", async () => {
    const ends = async () => (await traceService("service=web")).Traces.flatMap(endOf).join("\n");
    await closePort(81);
    assert.match(await ends(), /^task: .*\ntask: .*$/);
    await closePort(80);
    assert.match(await ends(), /^refused: task web\.1\.t1 .*: nothing listens on 80\/tcp\ntask: /);
  });

  it("has at most ten ports, and counts the others", async () => {
    const ports = Array.from(
      { length: 25 },
      (_, at) => ({ protocol: "tcp", publishedPort: 1 + at, targetPort: 80 }) as const,
    );
    backend.mesh = { ...mesh, networks: [makeIngress({ services: [{ ...service, ports }] })] };
    const { Traces, OmittedPorts } = await traceService("service=s1");
    assert.deepEqual([Traces.length, OmittedPorts], [10, 15]);
  });

  it("ends at the other nodes when a worker answers alone", async () => {
    await closePort(80);
    backend.part = "worker";
    const { nodeID } = backend.status();
    backend.own = {
      mesh: {
        ...mesh,
        nodes: NODES.map((node) => (node.index === 1 ? { ...node, nodeID } : node)),
      },
      tasks: backend.store.view().tasksOfNode("n1"),
      portProblems: [],
      inspect: async () => ({ revision: REVISION, ports: [], routed: [], connections: {} }),
      trace: async (packet) => traceOn("n1", packet).trace ?? assert.fail(),
    };
    const [answer = assert.fail()] = (await traceService("service=web&local=true")).Traces;
    assert.equal(answer.Local, true);
    assert.match(
      endOf(answer).join("\n"),
      /^refused: .*nothing listens.*\nsilent: .* without a manager/,
    );
  });

  it("asks for a cluster, not for a manager, outside a cluster", async () => {
    backend.part = "outside";
    const { text } = await ask(host, "/weft/trace?service=web");
    assert.match(text, /This node is not part of a swarm/);
  });
});
