import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import { desired } from "../desired/desired.ts";
import { EMPTY_STATE, type KernelState } from "../desired/kernel-state.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import {
  anyView,
  makeEndpoint,
  makeFacts,
  makeNode,
  makeService,
  makeView,
} from "../testing/datapath-views.ts";
import { endless, nextOf } from "../testing/endless.ts";
import { runPlan } from "../testing/fake-kernel.ts";
import { mapsTakenForSets } from "../testing/nft-arbitraries.ts";
import { isEmpty, plan, sizeOf, startsEncrypting } from "./kernel-plan.ts";

const stateOf = (view: MeshView) => desired(view, makeFacts(view));

/** Settings and the tasks' links are never removed, so only the desired ones are compared. */
function without(state: Omit<KernelState, "endpoints">, wanted: KernelState) {
  const sysctls = new Map(
    [...wanted.network.sysctls.keys()].map((path) => [path, state.network.sysctls.get(path)]),
  );
  const taskLinks = new Map(
    [...wanted.network.taskLinks.keys()].map((name) => [name, state.network.taskLinks.get(name)]),
  );
  return { ruleset: state.ruleset, network: { ...state.network, sysctls, taskLinks } };
}

/** The state without some tables, chains, rules, elements and links. */
function damagedState(state: KernelState, isLost: () => boolean): KernelState {
  const thinned = <T>(map: ReadonlyMap<string, T>) => new Map([...map].filter(() => !isLost()));
  const ruleset = new Map(
    [...thinned(state.ruleset)].map(([name, { sets, chains }]) => [
      name,
      {
        sets: new Map(
          [...sets].map(([set, rest]) => [set, { ...rest, elements: thinned(rest.elements) }]),
        ),
        chains: new Map(
          [...chains].map(([chain, rest]) => [
            chain,
            { ...rest, rules: rest.rules.filter(() => !isLost()) },
          ]),
        ),
      },
    ]),
  );
  const network = state.network;
  const links = thinned(network.links);
  const hanging = <T>(map: ReadonlyMap<string, T>) =>
    links.size === network.links.size ? thinned(map) : new Map<string, T>();
  return {
    ...state,
    ruleset,
    network: {
      ...network,
      links: new Map([...links].map(([name, link]) => [name, { ...link, up: !isLost() }])),
      taskLinks: new Map(
        [...network.taskLinks].map(([name]) => [
          name,
          { up: !isLost(), gateway: !isLost(), gateway6: !isLost() },
        ]),
      ),
      addresses: hanging(network.addresses),
      routes: hanging(network.routes),
      rules: thinned(network.rules),
      neighbours: hanging(network.neighbours),
      fdb: hanging(network.fdb),
      sysctls: thinned(network.sysctls),
    },
  };
}

/** The state with other values, additional entries, and rules in another order. */
function alteredState(state: KernelState, isChanged: () => boolean): KernelState {
  const altered = <T>(map: ReadonlyMap<string, T>, change: (value: T) => T) =>
    new Map([...map].map(([key, value]) => [key, isChanged() ? change(value) : value]));
  const ruleset = new Map(
    [...state.ruleset].map(([name, { sets, chains }]) => [
      name,
      {
        sets: new Map(
          [...sets].map(([set, rest]) => [set, { ...rest, elements: swapped(rest.elements) }]),
        ),
        chains: altered(chains, (chain) => ({ ...chain, rules: [...chain.rules, STRANGE_RULE] })),
      },
    ]),
  );
  const { links, routes, rules, neighbours, fdb, sysctls } = state.network;
  const network = {
    ...state.network,
    links: altered(links, (link) => ({ ...link, mtu: link.mtu - 100, mac: "02:42:00:00:00:01" })),
    routes: altered(routes, (route) => ({ ...route, via: "10.255.9.9" })),
    rules: altered(rules, (one) => ({ ...one, mark: one.mark + 1 })),
    neighbours: altered(neighbours, () => "02:42:00:00:00:02"),
    fdb: altered(fdb, () => "192.0.2.1"),
    sysctls: altered(sysctls, (value) => `${value}9`),
  };
  return { ...state, ruleset, network };

  /** Gives each element its neighbour's value. Elements that packets add stay. */
  function swapped(elements: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
    const values = [...elements.values()];
    if (values.length < 2 || !isChanged()) return elements;
    return new Map([...elements.keys()].map((key, at) => [key, values.at(at - 1) ?? ""]));
  }
}

const STRANGE_RULE = { id: "nobody:knows", text: "drop" };

it("the rules never match a map like a set, which older kernels refuse", () => {
  const view = makeView({ services: [makeService(8080), makeService(53)] });
  assert.deepEqual(mapsTakenForSets(desired(view, makeFacts(view)).ruleset), []);
});

it("a port of a local process has no limits of the mesh", () => {
  const [port] = makeService(8080).ports;
  assert(port !== undefined);
  const ports = [{ ...port, allowedSources: ["10.0.0.0/8"] }];
  const limitedOf = (reservedPorts: ReadonlySet<string>) => {
    const view = makeView({ services: [makeService(8080, { ports })], reservedPorts });
    const sets = [...desired(view, makeFacts(view)).ruleset.values()].map((table) => table.sets);
    return sets.flatMap((one) => [...(one.get("restricted")?.elements.keys() ?? [])]);
  };
  assert.deepEqual(limitedOf(new Set(["tcp/8080"])), ["tcp . 8080"]);
  assert.deepEqual(limitedOf(new Set()), []);
});

describe("a plan", () => {
  it("changes any state into any other", async () => {
    await fc.assert(
      fc.property(anyView, anyView, (from, to) => {
        const wanted = stateOf(to);
        const reached = runPlan(stateOf(from), plan(stateOf(from), wanted));
        const { ruleset, network } = wanted;
        assert.deepEqual(without(reached, wanted), { ruleset, network });
      }),
    );
  });

  it("repairs any deletions in one step", async () => {
    const damage = endless(fc.constantFrom(true, false, false));
    await fc.assert(
      fc.property(anyView, damage, (view, isLost) => {
        const wanted = stateOf(view);
        const damaged = damagedState(wanted, () => nextOf(isLost));
        const repairs = { ...wanted, ...runPlan(damaged, plan(damaged, wanted)) };
        assert.deepEqual(without(repairs, wanted), without(wanted, wanted));
        assert(isEmpty(plan(repairs, wanted)));
      }),
    );
  });

  it("repairs any changes and deletions in one step", async () => {
    const damage = endless(fc.constantFrom(true, false, false));
    await fc.assert(
      fc.property(anyView, damage, damage, (view, isLost, isChanged) => {
        const wanted = stateOf(view);
        const thinned = damagedState(wanted, () => nextOf(isLost));
        const damaged = alteredState(thinned, () => nextOf(isChanged));
        const repairs = { ...wanted, ...runPlan(damaged, plan(damaged, wanted)) };
        assert.deepEqual(without(repairs, wanted), without(wanted, wanted));
        assert(isEmpty(plan(repairs, wanted)));
      }),
    );
  });

  it("is empty for equal states", async () => {
    await fc.assert(
      fc.property(anyView, (view) => assert(isEmpty(plan(stateOf(view), stateOf(view))))),
    );
  });

  it("adds everything on an empty host, and removes it again", async () => {
    await fc.assert(
      fc.property(anyView, (view) => {
        const state = stateOf(view);
        const built = runPlan(EMPTY_STATE, plan(EMPTY_STATE, state));
        const { ruleset, network } = runPlan({ ...state, ...built }, plan(state, EMPTY_STATE));
        assert.equal(ruleset.size, 0);
        assert.deepEqual(
          { ...network, sysctls: new Map(), taskLinks: new Map() },
          { ...EMPTY_STATE.network },
        );
      }),
    );
  });

  it("moves clients that wait for a dead task, but not those of a draining one", () => {
    const other = makeEndpoint({ taskID: "t2", address: "10.255.0.10", nodeIndex: 3 });
    const viewWith = (change: Partial<MeshEndpoint>) =>
      makeView({
        services: [makeService(8080, { endpoints: [makeEndpoint(change), other] })],
      });
    const forgotten = (change: Partial<MeshEndpoint>, before: Partial<MeshEndpoint> = {}) =>
      plan(stateOf(viewWith(before)), stateOf(viewWith(change))).forget;
    const [draining, silent] = [
      { state: "draining" },
      { state: "draining", silent: true },
    ] as const;
    assert.deepEqual(forgotten(draining), []);
    const { address } = makeEndpoint();
    assert.deepEqual(forgotten(silent), [{ kind: "half-open-to", address }]);
    const later = forgotten(silent, draining);
    assert.deepEqual(later, [{ kind: "half-open-to", address }], "managers were first to know");
    assert.deepEqual(forgotten(draining, silent), []);
  });

  it("adds routes before the rules, and removes them after", () => {
    const one = makeEndpoint();
    const other = makeEndpoint({ taskID: "t2", address: "10.255.0.10", nodeIndex: 3 });
    const from = makeView({ services: [makeService(8080, { endpoints: [one] })] });
    const to = makeView({ services: [makeService(8080, { endpoints: [other] })] });
    const { additions, removals, forget, gone } = plan(stateOf(from), stateOf(to));
    assert.deepEqual(
      additions.map((command) => command.kind),
      ["route.replace"],
    );
    assert.deepEqual(
      removals.map((command) => command.kind),
      ["route.delete"],
    );
    assert.deepEqual(forget, [{ kind: "half-open-to", address: one.address }]);
    assert.deepEqual(gone, [one.address]);
  });

  it("grows with the changes, not with the state", () => {
    const services = Array.from({ length: 500 }, (_, index) =>
      makeService(1000 + index, {
        endpoints: [makeEndpoint({ address: `10.255.${1 + (index >> 8)}.${index & 255}` })],
      }),
    );
    const changed = services.with(77, makeService(1077, { endpoints: [makeEndpoint()] }));
    const small = plan(stateOf(makeView({ services })), stateOf(makeView({ services: changed })));
    // An endpoint, a hairpin element, a target and a route are removed and added. One flow is forgotten, and one
    // endpoint is gone.
    assert.equal(sizeOf(small), 10);
  });

  it("deletes all flows to a removed node", () => {
    const endpoints = [makeEndpoint(), makeEndpoint({ address: "10.255.0.10", nodeIndex: 3 })];
    const services = [makeService(8080, { endpoints })];
    const before = stateOf(makeView({ services }));
    const after = stateOf(makeView({ services, peers: [makeNode(3)] }));
    const addresses = new Set(
      plan(before, after).forget.map((one) => "address" in one && one.address),
    );
    assert.deepEqual(addresses, new Set(["10.255.0.9"]));
  });
});

describe("the tunnel's MTU", () => {
  const mtuOf = (view: MeshView) => stateOf(view).network.links.get("weft0")?.mtu;
  it("is the uplink's less the overhead, or the smaller one of the ingress network", () => {
    const most = mtuOf(makeView()) ?? 0;
    assert.ok(most > 1_400);
    assert.equal(mtuOf({ ...makeView(), mtu: 1_300 }), 1_300);
    assert.equal(mtuOf({ ...makeView(), mtu: 9_000 }), most);
  });
});

it("flow offload ends when a tunnel is made that encrypts, and for no other change", () => {
  const [plain, encrypted] = [stateOf(makeView()), stateOf(makeView({ encrypted: true }))];
  assert.equal(startsEncrypting(plan(plain, encrypted)), true);
  assert.equal(startsEncrypting(plan(EMPTY_STATE, encrypted)), true);
  assert.equal(startsEncrypting(plan(encrypted, encrypted)), false);
  assert.equal(startsEncrypting(plan(encrypted, plain)), false);
});
