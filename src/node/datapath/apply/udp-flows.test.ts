import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { MeshEndpoint, MeshPort } from "../../../shared/mesh/mesh.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { Turns } from "./turns.ts";
import { UDPFlows } from "./udp-flows.ts";

const FLOATING = "192.168.99.50";
/** The protocols of routes. */
const [KERNEL, KEEPER] = [2, 4];
const [ONE, TWO] = [makeEndpoint(), makeEndpoint({ taskID: "t2", address: "10.255.0.10" })];

function dns(endpoints: readonly MeshEndpoint[], port: Partial<MeshPort> = {}): Partial<MeshView> {
  const ports = [{ protocol: "udp", publishedPort: 53, targetPort: 53, ...port } as const];
  return { services: [makeService(53, { ports, endpoints })] };
}

/** A host whose first review is done. */
async function hostWith(first: Partial<MeshView>) {
  const host = { addresses: new Set(["192.168.99.100"]), fails: false };
  const scopes: unknown[] = [];
  const [clock, turns] = [new FakeClock(), new Turns()];
  const flows = new UDPFlows({
    clock,
    turns,
    log: silentLogger,
    addresses: () => new Set(host.addresses),
    conntrack: {
      async reviewUDP(scope) {
        if (host.fails) throw new Error("refused");
        scopes.push(scope === "all" ? scope : [...scope.ports]);
      },
    },
  });
  const reviewsOf = async (work: Promise<void>, waitMs = 1_000) => {
    await work;
    clock.advance(waitMs);
    return await turns.take(async () => scopes.splice(0));
  };
  const follow = (overrides: Partial<MeshView>) => {
    const view = makeView(overrides);
    return reviewsOf(flows.follow({ view, facts: makeFacts(view) }));
  };
  assert.deepEqual(await follow(first), ["all"]);
  return { host, flows, follow, reviewsOf };
}

describe("the review of UDP flows", () => {
  it("does not run for TCP, a further task, or an equal view", async () => {
    const { follow } = await hostWith({ services: [makeService(80)] });
    assert.deepEqual(await follow({}), []);
    assert.deepEqual(await follow(dns([ONE])), [[53]]);
    assert.deepEqual(await follow(dns([ONE, TWO])), []);
    assert.deepEqual(await follow(dns([ONE, TWO])), []);
  });

  it("covers a port after each other change of it", async () => {
    const { follow } = await hostWith(dns([ONE, TWO]));
    for (const view of [
      dns([ONE, { ...TWO, state: "draining" }]),
      dns([ONE]),
      dns([{ ...ONE, ipv6Ports: ["udp/53"] }]),
      dns([ONE], { targetPort: 54 }),
      dns([ONE], { targetPort: 54, allowedSources: ["10.0.0.0/8"] }),
      dns([ONE], { targetPort: 54 }),
      dns([ONE], { targetPort: 54, boundTo: [FLOATING] }),
      {},
    ])
      assert.deepEqual(await follow(view), [[53]], JSON.stringify(view));
  });

  it("covers masqueraded flows when a local task ends", async () => {
    const { follow } = await hostWith({ localLinks: [{ address: "10.255.0.9", link: "wv9" }] });
    assert.deepEqual(await follow({}), [[]]);
  });

  it("covers everything when an address comes or goes, but not when it is renewed", async () => {
    const { host, flows, reviewsOf } = await hostWith(dns([ONE]));
    const note = (destination: string, protocol: number, isDeleted = false, table = "255") => {
      const route = { table, destination, device: "eth0" };
      const event = { kind: "route", route, protocol, isDeleted, isOwn: false } as const;
      return reviewsOf(flows.noteRoutes([event]));
    };
    host.addresses.add(FLOATING).add("fe80::5");
    for (const ofEachTask of ["fe80::5", "169.254.1.1", "ff00::/8"])
      assert.deepEqual(await note(ofEachTask, KERNEL), []);
    assert.deepEqual(await note("10.255.0.9", KERNEL, false, "main"), []);
    assert.deepEqual(await note(FLOATING, KEEPER), ["all"]);
    assert.deepEqual(await note(FLOATING, KEEPER), []);
    assert.deepEqual(await note(FLOATING, KERNEL), ["all"], "after a review that saw the address");
    assert.deepEqual(await note(FLOATING, KEEPER, true), ["all"]);
    assert.deepEqual(await reviewsOf(flows.checkAddresses()), []);
    host.addresses.delete(FLOATING);
    assert.deepEqual(await reviewsOf(flows.checkAddresses()), ["all"], "without an event");
  });

  it("runs once for a burst of addresses, and at once for a floating one", async () => {
    const { host, flows, follow, reviewsOf } = await hostWith(dns([ONE]));
    const gain = async (destination: string, waitMs: number) => {
      host.addresses.add(destination);
      const route = { table: "255", destination, device: "eth0" };
      await flows.noteRoutes([
        { kind: "route", route, protocol: KERNEL, isDeleted: false, isOwn: false },
      ]);
      return (await reviewsOf(flows.checkAddresses(), waitMs)).length;
    };
    const reviewsOfBurst = async (subnet: string, changes: number) => {
      let reviews = 0;
      for (let at = 1; at <= changes; at++) reviews += await gain(`${subnet}.${at}`, 50);
      return [reviews, (await reviewsOf(Promise.resolve())).length];
    };
    assert.deepEqual(await reviewsOfBurst("10.1.0", 60), [0, 1]);
    assert.deepEqual(await reviewsOfBurst("10.2.0", 220), [2, 1], "changes for 11 s");
    const { services = [] } = dns([ONE]);
    await follow({ services: services.map((one) => ({ ...one, floating: [FLOATING] })) });
    assert.equal(await gain(FLOATING, 0), 1);
  });

  it("does not miss an address that arrives during another change", async () => {
    const localLinks = [{ address: "10.255.0.20", link: "wv20" }];
    const { host, follow } = await hostWith({ ...dns([ONE]), localLinks });
    host.addresses.add(FLOATING);
    assert.deepEqual(await follow(dns([ONE])), ["all"]);
  });

  it("covers everything after a failure, and after damage to the rules", async () => {
    const { host, flows, follow } = await hostWith(dns([ONE]));
    host.fails = true;
    await follow(dns([TWO]));
    host.fails = false;
    assert.deepEqual(await follow(dns([TWO])), ["all"]);
    flows.distrust();
    assert.deepEqual(await follow(dns([TWO])), ["all"]);
  });
});
