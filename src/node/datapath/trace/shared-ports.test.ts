/** The rules for a port that several services publish, followed through their text. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defined, present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import { keyOfSharer, type MeshPort, type MeshService } from "../../../shared/mesh/mesh.ts";
import { desired, desiredWithoutFixedRules } from "../desired/desired.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { plan } from "../plan/kernel-plan.ts";
import { narrow } from "../plan/narrow-views.ts";
import {
  makeEndpoint,
  makeFacts,
  makeNode,
  makeService,
  makeView,
  SUBNET6,
} from "../testing/datapath-views.ts";
import { hostTrace } from "./host-trace.ts";
import { kernelMesh } from "./inspect.ts";
import { trace } from "./packet-trace.ts";

const stateOf = onceForEach((view: MeshView) => desired(view, makeFacts(view)));
const CLIENTS = ["192.168.99.200", "2001:db8:99::200"] as const;

/** Its tasks are on this node, at 10.255.N.x. */
function sharing(sharer: number, tasks: number, more: Partial<MeshPort> = {}): MeshService {
  const boundTo = [`10.7.${sharer}.0/24`, `fd07:${sharer + 1}::/64`];
  const port = { protocol: "tcp", publishedPort: 53, targetPort: 80, sharer, boundTo } as const;
  const endpoints = Array.from({ length: tasks }, (_, at) =>
    makeEndpoint({
      address: `10.255.${sharer + 1}.${at + 1}`,
      nodeIndex: 1,
      ipv6Ports: ["tcp/80"],
      slot: at + 1,
    }),
  );
  return makeService(sharer, { ports: [{ ...port, ...more }], endpoints });
}

function viewOf(services: readonly MeshService[], more: Partial<MeshView> = {}): MeshView {
  const localLinks = services
    .flatMap(({ endpoints }) => endpoints)
    .map(({ address }) => ({
      address,
      address6: ipv6Of(SUBNET6, "10.255.0.0/16", address),
      link: `wv${address}`,
    }));
  return makeView({ services, localLinks, ...more });
}

function outcomeOf(view: MeshView, source: string, destination: string, pick = 0) {
  const node = { ...makeNode(1), addresses: [destination] };
  const probe = {
    from: { host: "n1", link: "eth0" },
    source,
    destination,
    port: 53,
    protocol: "tcp",
  } as const;
  return trace([{ node, state: stateOf(view) }], probe, (n) => pick % n).outcome;
}

const anySharing = fc
  .uniqueArray(
    fc.record({
      sharer: fc.constantFrom(0, 1, 2, 63),
      tasks: fc.nat(3),
      balance: fc.constantFrom(undefined, { sticky: true } as const, { prefer: "node" }),
      isClosed: fc.boolean(),
      isAwaited: fc.boolean(),
      isReserved: fc.constantFrom(true, true, false),
    }),
    { minLength: 1, selector: ({ sharer }) => sharer },
  )
  .map((cases) => {
    const services = cases.map(({ sharer, tasks, balance, isClosed, isAwaited }) => ({
      ...sharing(sharer, tasks, isClosed ? { allowedSources: ["172.16.0.0/12"] } : {}),
      ...defined({ balance }),
      ...present({ awaited: isAwaited && tasks === 0 }),
    }));
    const reserved = services
      .filter((_, at) => cases[at]?.isReserved)
      .flatMap(({ ports }) => ports);
    return { cases, view: viewOf(services, { reservedPorts: new Set(reserved.map(keyOfSharer)) }) };
  });

test("a client reaches the service of its address, whatever the others do", async () => {
  await fc.assert(
    fc.property(anySharing, fc.nat(2), ({ cases, view }, pick) => {
      for (const { sharer, tasks, isClosed, isAwaited, isReserved } of cases) {
        const without = isAwaited && tasks === 0 ? "dropped" : "refused";
        const expected = !isReserved ? "process" : tasks === 0 || isClosed ? without : "task";
        const own = view.localLinks.filter(({ address }) =>
          isWithin(address, `10.255.${sharer + 1}.0/24`),
        );
        const targets = own.flatMap(({ address, address6 }) => [
          `${address}:80`,
          `[${address6}]:80`,
        ]);
        const outcomes = [
          outcomeOf(view, CLIENTS[0], `10.7.${sharer}.9`, pick),
          ...(isReserved ? [outcomeOf(view, CLIENTS[1], `fd07:${sharer + 1}::9`, pick)] : []),
        ];
        for (const outcome of outcomes) {
          assert.equal(outcome.kind, expected);
          if (outcome.kind === "task") assert.ok(targets.includes(outcome.to), outcome.to);
        }
      }
      assert.equal(outcomeOf(view, CLIENTS[0], "10.8.0.1").kind, "process");
    }),
    { numRuns: 40 },
  );
});

test("the keeper gets only the IPv6 clients of the service that has 127.0.0.1", () => {
  const services = [sharing(0, 1, { boundTo: ["127.0.0.1", "fd07:1::/64"] }), sharing(1, 1)].map(
    (service) => ({
      ...service,
      endpoints: service.endpoints.map(({ ipv6Ports: _none, ...endpoint }) => endpoint),
    }),
  );
  const kinds = ["fd07:1::9", "fd07:2::9"].map(
    (to) => outcomeOf(viewOf(services), CLIENTS[1], to).kind,
  );
  assert.deepEqual(kinds, ["process", "refused"]);
});

test("the rules do not grow with the services of a port, and are absent without one", () => {
  const rulesOf = (view: MeshView) =>
    [...(stateOf(view).ruleset.get(TABLE)?.chains.values() ?? [])].flatMap(({ rules }) => rules);
  const [few, many] = [2, 64].map((length) =>
    rulesOf(viewOf(Array.from({ length }, (_, at) => sharing(at, 2)))),
  );
  assert.deepEqual(many, few);
  assert.ok(rulesOf(viewOf([makeService(53)])).every(({ text }) => !text.includes("share")));
});

test("a plan from narrow views is the plan from whole ones", async () => {
  const commandsOf = (...states: Parameters<typeof plan>) =>
    plan(...states)
      .transaction.flatMap((command): unknown[] => {
        if (command.kind === "elements.add")
          return command.elements.map((one) => [command.set, one]);
        return command.kind === "elements.delete"
          ? command.keys.map((key) => [command.set, key])
          : [command];
      })
      .map((one) => JSON.stringify(one))
      .sort();
  const other = { ...sharing(5, 2, { publishedPort: 54 }), balance: { sticky: true } } as const;
  await fc.assert(
    fc.property(fc.tuple(anySharing, anySharing), (pair) => {
      const [from, to] = pair.map(({ view }) => {
        const whole = viewOf([...view.services, other], {
          reservedPorts: new Set([...view.reservedPorts, "tcp/54#5"]),
        });
        return { view: whole, facts: makeFacts(whole) };
      });
      assert.ok(from !== undefined && to !== undefined);
      const { before, after } = narrow(from, to) ?? assert.fail();
      assert.deepEqual(
        commandsOf(
          desiredWithoutFixedRules(before, from.facts),
          desiredWithoutFixedRules(after, to.facts),
        ),
        commandsOf(stateOf(from.view), stateOf(to.view)),
      );
    }),
    { numRuns: 30 },
  );
});

test("the kernel's report and a trace name each service with its own tasks", () => {
  const onlyIPv6 = sharing(2, 2, { boundTo: ["fd07:3::/64"] });
  const view = viewOf([sharing(0, 1), sharing(1, 0), onlyIPv6]);
  const state = stateOf(view);
  const port = { protocol: "tcp", publishedPort: 53 };
  assert.deepEqual(kernelMesh(1, state, []).ports, [
    { ...port, live: ["10.255.1.1"] },
    { ...port, sharer: 2, live: ["10.255.3.1", "10.255.3.2"] },
  ]);
  const traced = ["10.7.0.9", "10.7.1.9", "10.8.0.1"].map((destination) => {
    const facts = {
      view,
      actual: state,
      wanted: state,
      addresses: [destination],
      interfaces: new Map(),
    };
    const { service, answered, others } = hostTrace(facts, {
      from: { kind: "uplink" },
      source: CLIENTS[0],
      destination,
      protocol: "tcp",
      port: 53,
    }).port;
    return [service?.name, answered, others?.length];
  });
  assert.deepEqual(traced, [
    ["s0", true, 2],
    ["s1", false, 2],
    [undefined, false, 3],
  ]);
});

test("refused SCTP clients are forgotten when their service of a shared port gets a task", () => {
  const withTasks = (tasks: number) =>
    stateOf(viewOf([sharing(0, 1, { protocol: "sctp" }), sharing(1, tasks, { protocol: "sctp" })]));
  assert.deepEqual(plan(withTasks(0), withTasks(1)).forget, [
    { kind: "unforwarded-sctp", port: 53, family: 4 },
  ]);
});
