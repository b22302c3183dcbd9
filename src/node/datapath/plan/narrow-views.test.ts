import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { desired, desiredWithoutFixedRules } from "../desired/desired.ts";
import { SYSCTL_ARP_SENDER } from "../desired/host-facts.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import {
  anyView,
  makeEndpoint,
  makeFacts,
  makeService,
  makeView,
} from "../testing/datapath-views.ts";
import { endless, nextOf } from "../testing/endless.ts";
import { type Plan, plan } from "./kernel-plan.ts";
import { type Narrowed, narrow } from "./narrow-views.ts";
import { ServiceIndex } from "./service-index.ts";

const onHost = (view: MeshView) => ({ view, facts: makeFacts(view) });
const stateOf = (view: MeshView) => desired(view, makeFacts(view));

function narrowed(from: MeshView, to: MeshView): Narrowed {
  return narrow(onHost(from), onHost(to)) ?? assert.fail("the views are not narrowed");
}

function narrowPlan(from: MeshView, to: MeshView): Plan {
  const { before, after } = narrowed(from, to);
  return plan(
    desiredWithoutFixedRules(before, makeFacts(from)),
    desiredWithoutFixedRules(after, makeFacts(to)),
  );
}

/** The commands without their order, which does not matter between services. */
function commandsOf({ additions, transaction, forget, removals, gone }: Plan): string[] {
  const elements = transaction.flatMap((command): object[] => {
    if (command.kind === "elements.add") {
      return command.elements.map((element) => ({ ...command, elements: [element] }));
    }
    if (command.kind !== "elements.delete") return [command];
    return command.keys.map((key) => ({ ...command, keys: [key] }));
  });
  return [...additions, ...elements, ...forget, ...removals, ...gone]
    .map((one) => JSON.stringify(one))
    .sort();
}

function assertSamePlan(from: MeshView, to: MeshView): void {
  assert.deepEqual(commandsOf(narrowPlan(from, to)), commandsOf(plan(stateOf(from), stateOf(to))));
}

/** Another view of the same nodes. */
const anyViewOfTheSameMesh = anyView.map((view) => ({ ...makeView(view), ...MESH }));
const { self, peers, subnet, vni, dataPathPort } = makeView();
const MESH = { self, peers, subnet, vni, dataPathPort };

test("a plan from narrow views is the plan from whole ones", async () => {
  await fc.assert(
    fc.property(anyViewOfTheSameMesh, anyViewOfTheSameMesh, (from, to) => assertSamePlan(from, to)),
    { numRuns: 500 },
  );
});

test("also when some services stay as they are", async () => {
  const anyChange = fc.record({
    from: anyViewOfTheSameMesh,
    to: anyViewOfTheSameMesh,
    stays: endless(fc.boolean()),
  });
  await fc.assert(
    fc.property(anyChange, ({ from, to, stays }) => {
      const services = from.services.map((service, index) =>
        nextOf(stays) ? service : (to.services[index] ?? service),
      );
      const reservedPorts = nextOf(stays) ? from.reservedPorts : to.reservedPorts;
      const localLinks = nextOf(stays) ? from.localLinks : to.localLinks;
      const hostPorts = nextOf(stays) ? from.hostPorts : to.hostPorts;
      assertSamePlan(from, { ...from, services, reservedPorts, localLinks, hostPorts });
    }),
    { numRuns: 1_000 },
  );
});

test("also with an index that has followed every view before", async () => {
  const anyLife = fc.array(
    fc.record({
      to: fc.oneof(anyViewOfTheSameMesh, anyView),
      stays: endless(fc.boolean()),
    }),
    { minLength: 2, maxLength: 6 },
  );
  await fc.assert(
    fc.property(anyLife, (life) => {
      const index = new ServiceIndex();
      let from = makeView(MESH);
      for (const { to, stays } of life) {
        const kept = from.services.filter(() => nextOf(stays));
        const ids = new Set(kept.map(({ serviceID }) => serviceID));
        const others = to.services.filter(({ serviceID }) => !ids.has(serviceID));
        const next = { ...to, services: [...kept, ...others] };
        assert.deepEqual(
          narrow(onHost(from), onHost(next), index),
          narrow(onHost(from), onHost(next)),
        );
        from = next;
      }
    }),
    { numRuns: 300 },
  );
});

test("another topology or any other fact of the host needs a whole plan", () => {
  const on = onHost(makeView());
  for (const change of [{ vni: 4097 }, { peers: [] }, { nat: {} }, { futureField: true }])
    assert.equal(narrow(on, { ...on, view: { ...on.view, ...change } }), undefined);
  for (const name of [...Object.keys(on.facts), "futureFact"].filter((one) => one !== "links"))
    assert.equal(narrow(on, { ...on, facts: { ...on.facts, [name]: "other" } }), undefined, name);
});

test("the chains and the setting of SCTP stay while any service needs them", () => {
  const sctp = (port: number, endpoints = [makeEndpoint({ address: `10.255.1.${port}` })]) =>
    makeService(port, {
      ports: [{ protocol: "sctp", publishedPort: port, targetPort: 80 }],
      endpoints,
    });
  const staying = [sctp(1, []), sctp(2)];
  const few = makeView({ services: staying });
  const more = makeView({ services: [...staying, sctp(3)] });
  assertSamePlan(few, more);
  assertSamePlan(more, few);
  const { after } = narrowed(few, makeView({ services: [...staying, makeService(8080)] }));
  assert.deepEqual(stateOf(after).network.sysctls, stateOf(few).network.sysctls);
});

test("the setting for floating addresses stays while any service has one", () => {
  const floating = makeService(1, { floating: ["192.168.99.50"] });
  const before = makeView({ services: [floating] });
  assertSamePlan(makeView({ services: [] }), before);
  const { after } = narrowed(before, makeView({ services: [floating, makeService(8080)] }));
  const setting = (view: MeshView) => stateOf(view).network.sysctls.get(SYSCTL_ARP_SENDER);
  const onlyIPv6 = makeView({ services: [makeService(1, { floating: ["fd99::50"] })] });
  assert.deepEqual([after, makeView(), onlyIPv6].map(setting), ["2", undefined, undefined]);
});

test("also when all that is new of an endpoint is that it may never answer", () => {
  const [from, to] = [{}, { silent: true } as const].map((word) =>
    makeView({
      services: [makeService(8080, { endpoints: [makeEndpoint({ state: "draining", ...word })] })],
    }),
  );
  assert.ok(from !== undefined && to !== undefined);
  assertSamePlan(from, to);
});

const services = Array.from({ length: 100 }, (_, index) =>
  makeService(1_000 + index, {
    endpoints: [makeEndpoint({ address: `10.255.1.${index}` })],
  }),
);

test("only the changed service is left", () => {
  const [from, to] = [services, services.with(7, makeService(1_007))].map((all) =>
    makeView({ services: structuredClone(all) }),
  );
  assert.ok(from !== undefined && to !== undefined);
  const { before, after } = narrowed(from, to);
  assert.deepEqual([before.services.length, after.services.length], [1, 1]);
  assert.equal(after.reservedPorts.size, 1);
});

test("a service is left if any field of it or of its task's link has changed", () => {
  const link = { address: "10.255.1.7", link: "wv7" };
  const from = makeView({ services, localLinks: [link] });
  const future = { futureField: true };
  const changes = [
    { services: services.map((one, at) => (at === 7 ? { ...one, ...future } : one)) },
    { localLinks: [{ ...link, ...future }] },
  ];
  for (const change of changes)
    assert.deepEqual(narrowed(from, { ...from, ...change }).before.services, [services[7]]);
});

test("a chain that others are in stays when a service leaves it", () => {
  // More endpoints than the permanent chains have.
  const many = (count: number) =>
    Array.from({ length: count }, (_, index) => makeEndpoint({ address: `10.255.7.${index + 1}` }));
  const crowded = services.map((service, index) =>
    index === 7 || index === 8 ? { ...service, endpoints: many(33) } : service,
  );
  const from = makeView({ services: crowded });
  const to = makeView({ services: crowded.with(7, makeService(1_007, { endpoints: many(34) })) });
  assert.equal(narrowed(from, to).after.services.length, 2);
  const { transaction } = narrowPlan(from, to);
  const chains = transaction.filter(({ kind }) => kind === "chain.add" || kind === "chain.delete");
  assert.deepEqual(
    chains.map((command) => "name" in command && command.name),
    ["tcp_one_of_34"],
  );
});
