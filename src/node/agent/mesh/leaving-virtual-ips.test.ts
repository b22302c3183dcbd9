import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { MeshService, OverlayNetwork } from "../../../shared/mesh/mesh.ts";
import { makeMeshEndpoint, makeOverlay } from "../../../shared/mesh/testing/mesh-parts.ts";
import { LeavingVirtualIPs } from "./leaving-virtual-ips.ts";

function network(virtualIPs: Readonly<Record<string, readonly string[]>>): OverlayNetwork {
  const services = Object.entries(virtualIPs).map(
    ([serviceID, addresses]): MeshService => ({
      serviceID,
      serviceName: serviceID,
      ports: [],
      endpoints: [],
      virtualIPs: addresses,
    }),
  );
  return makeOverlay({ services });
}

function leaving() {
  const clock = new FakeClock();
  let changes = 0;
  const leads = new LeavingVirtualIPs(clock, () => changes++);
  const forwarded = (assigned: OverlayNetwork) =>
    (leads.networks([assigned])[0]?.services ?? []).map(({ virtualIPs }) =>
      (virtualIPs ?? []).join(),
    );
  return { clock, leads, forwarded, changes: () => changes };
}

test("a removed virtual IP still leads to its service for a while, whatever else changes", () => {
  const { clock, forwarded, changes } = leaving();
  assert.deepEqual(forwarded(network({ web: ["10.0.1.2"], api: ["10.0.1.3"] })), [
    "10.0.1.2",
    "10.0.1.3",
  ]);
  const without = network({ web: [], api: ["10.0.1.3"] });
  assert.deepEqual(forwarded(without), ["10.0.1.2", "10.0.1.3"]);
  clock.advance(6_000);
  assert.deepEqual(forwarded({ ...without }), ["10.0.1.2", "10.0.1.3"]);
  clock.advance(3_999);
  assert.equal(changes(), 0);
  clock.advance(1);
  assert.equal(changes(), 1);
  assert.deepEqual(forwarded(without), ["", "10.0.1.3"]);
});

test("it has its whole time, though another of the network leaves already", () => {
  const { clock, forwarded, changes } = leaving();
  forwarded(network({ web: ["10.0.1.2"], api: ["10.0.1.3"] }));
  forwarded(network({ web: [], api: ["10.0.1.3"] }));
  clock.advance(9_000);
  forwarded(network({ web: [], api: [] }));
  clock.advance(9_999);
  assert.equal(changes(), 0);
  assert.equal(forwarded(network({ web: [], api: [] }))[1], "10.0.1.3");
  clock.advance(1);
  assert.equal(changes(), 1);
  assert.deepEqual(forwarded(network({ web: [], api: [] })), ["", ""]);
  assert.deepEqual(clock.pending(), []);
});

test("it never leads to another service's tasks, and goes away with its service or when it is assigned again", () => {
  const { clock, forwarded } = leaving();
  forwarded(network({ web: ["10.0.1.2"] }));
  assert.deepEqual(forwarded(network({ web: [], api: ["10.0.1.2"] })), ["", "10.0.1.2"]);
  assert.deepEqual(forwarded(network({ api: ["10.0.1.2"] })), ["10.0.1.2"]);
  assert.deepEqual(clock.pending(), []);
});

test("it is removed as soon as a task or container has its address, as in a small subnet", () => {
  const endpoint = makeMeshEndpoint({ address: "10.0.1.2" });
  const assigned = network({ web: [], api: ["10.0.1.3"] });
  const services = assigned.services.map((one) => ({ ...one, endpoints: [endpoint] }));
  for (const now of [
    { ...assigned, services },
    { ...assigned, containers: [endpoint] },
  ]) {
    const { forwarded } = leaving();
    forwarded(network({ web: ["10.0.1.2"], api: ["10.0.1.3"] }));
    assert.deepEqual(forwarded(now), ["", "10.0.1.3"]);
  }
});

test("an unchanged network keeps its identity, and removed networks are not kept", () => {
  const { clock, leads } = leaving();
  const [before, after] = [network({ web: ["10.0.1.2"] }), network({ web: [] })];
  assert.equal(leads.networks([before])[0], before);
  const forwarded = leads.networks([after])[0];
  assert.notEqual(forwarded, after);
  assert.equal(leads.networks([after])[0], forwarded);
  assert.deepEqual(leads.networks([]), []);
  assert.deepEqual(clock.pending(), []);
});
