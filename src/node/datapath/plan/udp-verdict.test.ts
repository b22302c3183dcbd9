import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Flow } from "../../../kernel/conntrack/listed-flows.ts";
import type { MeshEndpoint, MeshPort } from "../../../shared/mesh/mesh.ts";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { meshUDP } from "./udp-state.ts";
import { verdictOnHost } from "./udp-verdict.ts";

const [NODE, NODE6, FLOATING] = ["192.168.99.100", "2001:db8:99::100", "192.168.99.50"];
const [PEER, PEER6] = ["192.168.99.200", "2001:db8:99::200"];
/** A local task, a remote one, a local one of another service, and one that has ended. */
const [TASK, REMOTE, OTHER, ENDED] = ["10.255.0.9", "10.255.0.10", "10.255.0.11", "10.255.0.12"];
const TASK6 = "fd5a:9c3e:71b2::9";
const CONTAINER = "172.17.0.2";

interface Given {
  readonly port?: Partial<MeshPort>;
  readonly task?: Partial<MeshEndpoint>;
  readonly hasReplica?: true;
  readonly holds?: true;
  readonly isRebalanced?: true;
}

/** An entry as "client server target replyTo". The port is 53 unless it follows a comma. */
function verdict(entry: readonly [string, string, string, string], given: Given = {}): string {
  const endpoints = [
    makeEndpoint({ address: TASK, nodeIndex: 1, ...given.task }),
    ...(given.hasReplica ? [makeEndpoint({ taskID: "t2", address: REMOTE })] : []),
  ];
  const ports = [{ protocol: "udp", publishedPort: 53, targetPort: 53, ...given.port } as const];
  const view = makeView({
    services: [makeService(53, { ports, endpoints, floating: [FLOATING] })],
    localLinks: [TASK, OTHER].map((address, at) => ({ address, link: `wv${at}` })),
  });
  const own = [NODE, NODE6, "::1", "10.255.0.2", ...(given.holds ? [FLOATING] : [])];
  const state = {
    ...meshUDP({ view, facts: makeFacts(view) }),
    isOwn: (address: string) => own.includes(address),
  };
  const end = (text: string) => {
    const [address = "", port = 53] = text.split(",");
    return { address, port: Number(port) };
  };
  const [client, server, target, replyTo] = entry;
  const flow: Flow = {
    client: end(client),
    server: end(server),
    target: end(target),
    replyTo: end(replyTo),
  };
  return verdictOnHost(flow, state, new Set(given.isRebalanced ? [53] : []));
}

const WITH_IPV6 = { task: { ipv6Ports: ["udp/53"] } };
const CLOSED = { port: { allowedSources: ["10.0.0.0/24"] } };

describe("a forwarded UDP flow", () => {
  const flow = [PEER, NODE, TASK, PEER] as const;

  it("keeps a live task", () => {
    assert.equal(verdict(flow, { hasReplica: true, isRebalanced: true }), "keep");
    assert.equal(
      verdict(flow, { port: { allowedSources: ["192.168.99.0/24"], boundTo: [NODE] } }),
      "keep",
    );
    assert.equal(verdict([PEER6, NODE6, TASK6, PEER6], WITH_IPV6), "keep");
  });

  for (const [what, given] of Object.entries<Given>({
    "its task drains": { task: { state: "draining" }, hasReplica: true },
    "its task's address belongs to another service": { task: { address: OTHER } },
    "the port is removed": { port: { publishedPort: 54 } },
    "the port has another target": { port: { targetPort: 54 } },
    "its client is refused": CLOSED,
    "the port has another address": { port: { boundTo: [FLOATING] } },
  })) {
    it(`is retired when ${what}`, () => assert.equal(verdict(flow, given), "retire"));
  }

  it("of the host's own process is not limited by its source", () => {
    assert.equal(verdict([NODE, NODE, TASK, NODE], CLOSED), "keep");
  });

  it("stays on a floating address's last holder only for clients outside", () => {
    assert.equal(verdict([PEER, FLOATING, TASK, PEER]), "keep");
    for (const [client, seen] of [
      [NODE, NODE],
      [OTHER, OTHER],
      [CONTAINER, "10.255.0.2"],
    ] as const) {
      assert.equal(verdict([client, FLOATING, TASK, seen]), "retire", client);
      assert.equal(verdict([client, FLOATING, TASK, seen], { holds: true }), "keep", client);
    }
  });
});

describe("a UDP flow without a task", () => {
  it("is deleted when its address and port become a published port", () => {
    assert.equal(verdict([PEER, NODE, NODE, PEER]), "delete");
    assert.equal(verdict([PEER, NODE, CONTAINER, PEER]), "delete");
    assert.equal(
      verdict([CONTAINER, FLOATING, FLOATING, `${NODE},4000`], { holds: true }),
      "delete",
    );
  });

  it("of a container is deleted when its floating address has left the node", () => {
    const at = `${FLOATING},54`;
    assert.equal(verdict([CONTAINER, at, at, CONTAINER]), "delete");
    assert.equal(verdict([CONTAINER, at, at, CONTAINER], { holds: true }), "keep");
    assert.equal(verdict([`${NODE},4000`, at, at, `${NODE},4000`]), "keep");
  });

  it("stays if it is for another machine, port or address", () => {
    assert.equal(verdict([CONTAINER, FLOATING, FLOATING, `${NODE},4000`]), "keep");
    assert.equal(verdict([PEER, `${NODE},54`, `${CONTAINER},54`, PEER]), "keep");
    assert.equal(verdict([PEER, NODE, NODE, PEER], { port: { boundTo: [FLOATING] } }), "keep");
    assert.equal(verdict([PEER, TASK, TASK, PEER]), "keep", "another node has forwarded it");
  });

  it("stays with the keeper's proxy while a new one would get there", () => {
    const relayed = [PEER6, NODE6, NODE6, PEER6] as const;
    assert.equal(verdict(relayed), "keep");
    assert.equal(verdict(["::1,4000", "::1", "::1", "::1,4000"], WITH_IPV6), "keep");
    assert.equal(verdict(["fe80::2", NODE6, NODE6, "fe80::2"], WITH_IPV6), "keep");
    assert.equal(verdict(relayed, WITH_IPV6), "delete");
    assert.equal(verdict(relayed, CLOSED), "delete");
  });
});

describe("a UDP flow from a published port", () => {
  const from = (client: string) => [client, PEER, PEER, NODE] as const;

  it("stays with the port's task, even if its peer could not begin one", () => {
    assert.equal(verdict(from(TASK), { isRebalanced: true }), "keep");
    assert.equal(verdict(from(TASK), CLOSED), "keep");
  });

  it("is deleted if it keeps the peer from that task", () => {
    for (const client of [ENDED, OTHER, CONTAINER, NODE])
      assert.equal(verdict(from(client)), "delete", client);
    assert.equal(verdict(from(TASK), { task: { state: "draining" }, hasReplica: true }), "delete");
  });

  it("stays with a starting task while the port has no other one", () => {
    assert.equal(verdict(from(OTHER), { task: { state: "draining" } }), "keep");
  });

  it("gets its ports back when the only task's predecessor has left", () => {
    for (const [flow, fate] of [
      [[TASK, PEER, PEER, `${NODE},999`], "delete"],
      [[PEER, NODE, TASK, `${PEER},999`], "retire"],
    ] as const) {
      assert.equal(verdict(flow, { isRebalanced: true }), fate);
      assert.equal(verdict(flow), "keep");
      assert.equal(verdict(flow, { isRebalanced: true, hasReplica: true }), "keep");
    }
  });
});

it("a task's UDP flow from any port ends with the task", () => {
  const from = (client: string) => verdict([`${client},4000`, PEER, PEER, `${NODE},4000`]);
  assert.deepEqual([ENDED, OTHER, CONTAINER, "10.255.0.2"].map(from), [
    "delete",
    "keep",
    "keep",
    "keep",
  ]);
});
