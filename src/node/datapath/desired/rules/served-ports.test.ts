import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import type { MeshBalance, MeshEndpoint, MeshService } from "../../../../shared/mesh/mesh.ts";
import { changedPorts, meshUDP } from "../../plan/udp-state.ts";
import { makeEndpoint, makeFacts, makeService, makeView } from "../../testing/datapath-views.ts";
import { hostTrace } from "../../trace/host-trace.ts";
import { kernelMesh } from "../../trace/inspect.ts";
import { desired } from "../desired.ts";
import { BUCKETS } from "../sticky-buckets.ts";

const inSlot = (slot: number, nodeIndex: number, more: Partial<MeshEndpoint> = {}) =>
  makeEndpoint({ taskID: `t${slot}`, address: `10.255.0.1${slot}`, slot, nodeIndex, ...more });
const TASKS = [inSlot(1, 2), inSlot(2, 3), inSlot(3, 3)];
const CANARY = inSlot(9, 2, { canary: true });
const EAST = { prefer: "node.labels.zone", zones: [[1, 2]] };

const serviceWith = (balance: MeshBalance, more: Partial<MeshService> = {}) =>
  makeService(80, { balance, endpoints: TASKS, ...more });

function stateOf(...services: MeshService[]) {
  const view = makeView({ services });
  return desired(view, makeFacts(view));
}

const tableOf = (...services: MeshService[]) =>
  stateOf(...services).ruleset.get(TABLE) ?? assert.fail();

/** What `weft trace` finds for this client: each path's task and percentage. */
function traced(service: MeshService, source = "192.168.99.200", port = 80) {
  const [view, state] = [makeView({ services: [service] }), stateOf(service)];
  const facts = { view, actual: state, wanted: state, addresses: [], interfaces: new Map() };
  const packet = { source, destination: view.self.underlayAddress, protocol: "tcp", port } as const;
  const { ways } = hostTrace(facts, { ...packet, from: { kind: "uplink" } });
  return ways.map(({ outcome, percent }) => [
    outcome.kind === "tunnel" && outcome.packet.destination,
    percent,
  ]);
}

/** What `weft mesh` finds: whole percentages by address. */
function sharesOf(service: MeshService): Record<string, number> {
  const { live, shares = [] } = kernelMesh(1, stateOf(service), []).ports[0] ?? assert.fail();
  return Object.fromEntries(live.map((one, at) => [one, Math.round((shares[at] ?? -1) * 100)]));
}

describe("a port with near tasks", () => {
  it("uses only these, and still lists the others as live", () => {
    assert.deepEqual(traced(serviceWith(EAST)), [["10.255.0.11", undefined]]);
    const shares = { "10.255.0.11": 100, "10.255.0.12": 0, "10.255.0.13": 0 };
    assert.deepEqual(sharesOf(serviceWith(EAST)), shares);
  });

  it("keeps the UDP flows of far tasks, until these drain", () => {
    const ports = [{ protocol: "udp", publishedPort: 53, targetPort: 53 }] as const;
    const among = (...endpoints: MeshEndpoint[]) => {
      const view = makeView({ services: [serviceWith(EAST, { ports, endpoints })] });
      return meshUDP({ view, facts: makeFacts(view) });
    };
    const both = among(inSlot(1, 2), inSlot(2, 3));
    const draining = among(inSlot(1, 2), inSlot(2, 3, { state: "draining" }));
    assert.deepEqual([...changedPorts(among(inSlot(2, 3)), both)], []);
    assert.deepEqual([...changedPorts(both, draining)], [53]);
  });
});

describe("a port with a canary", () => {
  const withShare = (canaryPercent: number, endpoints = [CANARY, ...TASKS]) =>
    serviceWith({ canaryPercent }, { endpoints });

  it("has the same shares in `weft trace` and `weft mesh`", () => {
    const shares = { "10.255.0.19": 10, "10.255.0.11": 30, "10.255.0.12": 30, "10.255.0.13": 30 };
    assert.deepEqual(traced(withShare(10)), Object.entries(shares));
    assert.deepEqual(sharesOf(withShare(10)), shares);
    assert.deepEqual(traced(withShare(100)), [["10.255.0.19", 100]]);
    assert.equal(sharesOf(withShare(0))["10.255.0.19"], 0);
  });

  it("leaves IPv6 clients to the keeper if only the canary listens there", () => {
    const service = withShare(10, [{ ...CANARY, ipv6Ports: ["tcp/80"] }, ...TASKS]);
    assert.equal(tableOf(service).sets.get("services6")?.elements.size, 0);
  });
});

describe("the ports of a sticky service", () => {
  const range = Array.from({ length: 50 }, (_, index) => 80 + index).flatMap((port) =>
    (["tcp", "udp"] as const).map((protocol) => ({
      protocol,
      publishedPort: port,
      targetPort: 80,
    })),
  );

  it("share one table of buckets, for both protocols and families", () => {
    const endpoints = TASKS.map((task) => ({ ...task, ipv6Ports: ["tcp/80", "udp/80"] }));
    const { sets } = tableOf(serviceWith({ sticky: true }, { ports: range, endpoints }));
    assert.equal(sets.get("buckets")?.elements.size, BUCKETS);
  });

  it("change only the buckets of a slot that is removed", () => {
    const bucketsOf = (endpoints: readonly MeshEndpoint[]) =>
      tableOf(serviceWith({ sticky: true }, { endpoints })).sets.get("buckets")?.elements ?? [];
    const after = new Map(bucketsOf(TASKS.slice(1)));
    const changed = [...bucketsOf(TASKS)].filter(([key, owner]) => after.get(key) !== owner);
    assert.deepEqual(new Set(changed.map(([, owner]) => owner)), new Set(["9338:1"]));
  });

  it("lead a client to its slot, also when the slot has a new task", () => {
    const taskOf = (client: number, port: number, endpoints: readonly MeshEndpoint[]) =>
      traced(
        serviceWith({ sticky: true }, { ports: range.slice(0, 4), endpoints }),
        `203.0.113.${client}`,
        port,
      )[0]?.[0];
    const successors = TASKS.map((task, at) => ({ ...task, address: `10.255.0.${23 - at}` }));
    const slots = [1, 2, 3, 4, 5, 6, 7, 8].map((client) => {
      const slot = TASKS.findIndex(({ address }) => address === taskOf(client, 80, TASKS));
      assert.equal(taskOf(client, 81, successors.toReversed()), successors[slot]?.address);
      return slot;
    });
    assert.deepEqual(new Set(slots), new Set([0, 1, 2]));
  });
});

it("rules do not grow with balanced services, and other services need none of them", () => {
  const pair = (port: number) => [
    makeService(port, { balance: { sticky: true }, endpoints: TASKS }),
    makeService(port + 1, { balance: { canaryPercent: 5 }, endpoints: [CANARY, ...TASKS] }),
  ];
  const namesOf = (...services: MeshService[]) => {
    const { chains, sets } = tableOf(...services);
    return new Set([...chains.keys(), ...sets.keys()]);
  };
  assert.deepEqual(namesOf(makeService(80)), namesOf());
  assert.deepEqual(
    namesOf(...pair(80), ...pair(90)).difference(namesOf()),
    new Set(["tcp_by_client", "tcp_one_of_3_canary_5", "buckets", "tcp_groups"]),
  );
});
