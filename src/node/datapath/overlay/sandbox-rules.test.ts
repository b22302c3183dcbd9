import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import { type Chain, chain, type ElementSet, type Ruleset } from "../../../kernel/nft/ruleset.ts";
import { endless, nextOf } from "../testing/endless.ts";
import { runTransaction } from "../testing/fake-nft.ts";
import { type Damage, damagedRuleset, mapsTakenForSets } from "../testing/nft-arbitraries.ts";
import {
  local,
  makeEndpoint,
  makeHost,
  makeNetwork,
  makeService,
} from "../testing/overlay-views.ts";
import { knownOf, SANDBOX_TABLE, sandboxRules, withNewChains } from "./sandbox-rules.ts";
import { virtualIPsOf } from "./virtual-ips.ts";

const ENDPOINTS = [
  makeEndpoint(11, 1),
  makeEndpoint(12, 2),
  makeEndpoint(13, 2, "draining"),
  makeEndpoint(14, 3, "starting"),
  // On a removed node, and on this node without a link.
  makeEndpoint(15, 9),
  makeEndpoint(16, 1),
];
const NETWORK = makeNetwork(4097, {
  services: [
    makeService(["10.0.1.2", "FD00:1:0::2"], ENDPOINTS),
    makeService(["10.0.1.3"], []),
    makeService([], [makeEndpoint(12, 2)]),
  ],
});

describe("virtual IPs", () => {
  it("have the live, reachable endpoints of their address family", () => {
    assert.deepEqual(virtualIPsOf(makeHost(), local(NETWORK, 11)), [
      { address: "10.0.1.2", live: ["10.0.1.11", "10.0.1.12"], draining: ["10.0.1.13"] },
      { address: "fd00:1::2", live: ["fd00:1::b", "fd00:1::c"], draining: ["fd00:1::d"] },
      { address: "10.0.1.3", live: [], draining: [] },
    ]);
  });

  it("lead to a task that awaits its health check only without a ready one, and not during a wait", () => {
    const [first = assert.fail()] = NETWORK.services;
    const [one = assert.fail(), two = assert.fail()] = first.endpoints;
    const early = { ...one, state: "starting", early: true } as const;
    const liveWith = (more: Partial<typeof first>) => {
      const network = { ...NETWORK, services: [{ ...first, endpoints: [early], ...more }] };
      return virtualIPsOf(makeHost(), local(network, 11))[0]?.live;
    };
    assert.deepEqual(
      [liveWith({}), liveWith({ endpoints: [early, two] }), liveWith({ awaited: true })],
      [["10.0.1.11"], ["10.0.1.12"], []],
    );
  });

  it("match no link by its index, for which libnftables lists all links of the host", () => {
    const rules = sandboxRules(virtualIPsOf(makeHost(), local(NETWORK, 11)), new Map());
    const chains = [...(rules.get(SANDBOX_TABLE)?.chains.values() ?? [])];
    const texts = chains.flatMap((one) => one.rules.map(({ text }) => text)).join("\n");
    assert.doesNotMatch(texts, /\b[io]if\b/);
    assert.match(texts, /\boifname\b/);
  });

  it("need one chain for each number of endpoints, for any number of services", () => {
    const rules = sandboxRules(virtualIPsOf(makeHost(), local(NETWORK, 11)), new Map());
    const table = rules.get(SANDBOX_TABLE);
    assert.deepEqual(
      [...(table?.sets.get("virtual_ips")?.elements ?? [])],
      [["10.0.1.2", "goto ip_one_of_2"]],
    );
    assert.deepEqual(
      [...(table?.sets.get("choices6")?.elements ?? [])],
      [
        ["fd00:1::2 . 9338:0", "fd00:1::b"],
        ["fd00:1::2 . 9338:1", "fd00:1::c"],
      ],
    );
    assert.deepEqual(
      table?.chains.get("ip_one_of_2")?.rules.map(({ text }) => text),
      ["meta priority set numgen random mod 2 offset 2469920768 goto ip_to_chosen"],
    );
    assert.deepEqual(knownOf(rules), ["10.0.1.2", "10.0.1.3", "fd00:1::2"]);
    assert.deepEqual(
      [...(table?.sets.get("reached")?.elements.keys() ?? [])],
      ["10.0.1.11", "10.0.1.12", "10.0.1.13"],
    );
  });

  const anyList = fc.array(
    fc.record({
      address: fc.integer({ min: 2, max: 6 }).map((byte) => `10.0.1.${byte}`),
      live: fc.uniqueArray(fc.constantFrom("10.0.1.11", "10.0.1.12", "10.0.1.13", "10.0.1.14")),
      draining: fc.constant([]),
    }),
    { maxLength: 4 },
  );
  const anyVirtualIPs = anyList.map((list) => [
    ...new Map(list.map((one) => [one.address, one])).values(),
  ]);

  it("never match a map like a set, which older kernels refuse", () => {
    assert.deepEqual(mapsTakenForSets(sandboxRules([], new Map())), []);
  });

  it("change in complete steps, and keep chains that may contain a packet", async () => {
    await fc.assert(
      fc.property(anyVirtualIPs, anyVirtualIPs, (one, other) => {
        const before = taken(new Map(), sandboxRules(one, new Map()));
        const wanted = sandboxRules(other, before);
        const prepared = withNewChains(before, wanted);
        const half = taken(before, prepared);
        assert.deepEqual(mapsOf(half), mapsOf(before), "the first step leads nobody elsewhere");
        const after = taken(half, wanted);
        assert.deepEqual(planTransaction(after, wanted), []);
        for (const name of before.get(SANDBOX_TABLE)?.chains.keys() ?? []) {
          assert.ok(after.get(SANDBOX_TABLE)?.chains.has(name), name);
        }
      }),
    );
  });
});

it("get the present timeouts in containers that ran before an upgrade", () => {
  const virtualIPs = [{ address: "10.0.1.2", live: ["10.0.1.11"], draining: [] }];
  const wanted = sandboxRules(virtualIPs, new Map());
  const table = wanted.get(SANDBOX_TABLE);
  assert(table !== undefined);
  const sets = [...table.sets].map(([name, set]): [string, ElementSet] =>
    set.kind === "ct timeout"
      ? [name.replace("syn3_tcp", "kept"), { ...set, type: "as it was" }]
      : [name, set],
  );
  const chains = [...table.chains].map(([name, { base, rules }]): [string, Chain] => {
    const texts = rules.map(({ text }) => text.replace("syn3_tcp", "kept"));
    return [name, base === undefined ? chain(texts) : { base, rules }];
  });
  const found = new Map([[SANDBOX_TABLE, { sets: new Map(sets), chains: new Map(chains) }]]);
  const upgraded = taken(taken(found, withNewChains(found, wanted)), wanted);
  const timeoutsOf = (rules: Ruleset) =>
    [...(rules.get(SANDBOX_TABLE)?.sets ?? [])].filter(([, { kind }]) => kind === "ct timeout");
  assert.deepEqual(timeoutsOf(upgraded), timeoutsOf(wanted));
});

describe("damaged rules of virtual IPs", () => {
  it("are repaired by the two steps", async () => {
    const anyLive = fc.uniqueArray(fc.integer({ min: 11, max: 16 }), { maxLength: 4 });
    const anyBytes = fc.dictionary(fc.constantFrom("2", "3", "4"), anyLive);
    const luck = endless(fc.constantFrom<Damage>("lost", "changed", "kept", "kept"));
    await fc.assert(
      fc.property(anyBytes, luck, (services, chances) => {
        const virtualIPs = Object.entries(services).flatMap(([byte, live]) =>
          ["10.0.1.", "fd00:1::"].map((prefix) => ({
            address: `${prefix}${byte}`,
            live: live.map((one) => `${prefix}${one}`),
            draining: [],
          })),
        );
        const found = damagedRuleset(sandboxRules(virtualIPs, new Map()), () => nextOf(chances));
        const wanted = sandboxRules(virtualIPs, found);
        const repairs = taken(taken(found, withNewChains(found, wanted)), wanted);
        assert.deepEqual(planTransaction(repairs, sandboxRules(virtualIPs, repairs)), []);
        assert.deepEqual(mapsOf(repairs).length, mapsOf(wanted).length);
      }),
    );
  });
});

function taken(before: Ruleset, after: Ruleset): Ruleset {
  return runTransaction(before, planTransaction(before, after));
}

function mapsOf(rules: Ruleset): readonly unknown[] {
  const sets = rules.get(SANDBOX_TABLE)?.sets ?? new Map();
  return [...sets].map(([name, { elements }]) => [name, [...elements]]);
}
