import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { isWithin } from "../../../base/net/ip-address.ts";
import { plan } from "../plan/kernel-plan.ts";
import { anyView, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { desired } from "./desired.ts";
import { addressesAt, atAddresses, publishedInterfaces } from "./publish-interfaces.ts";

const interfaces = new Map([
  ["eth1", ["10.7.0.1", "192.168.9.1", "fd07::1", "fe80::1"]],
  ["eth2", []],
]);

it("an interface stands for its addresses outside the networks that are named with it", () => {
  assert.deepEqual(addressesAt(["eth1"], interfaces), interfaces.get("eth1"));
  assert.deepEqual(addressesAt(["10.0.0.0/8", "fd07::/64", "eth1"], interfaces), [
    ...["10.0.0.0/8", "fd07::/64", "192.168.9.1", "fe80::1"],
  ]);
  for (const none of ["eth2", "eth7"]) assert.deepEqual(addressesAt([none], interfaces), []);
});

it("a view without interface names stays the same object", () => {
  const view = makeView({ services: [makeService(8080)] });
  assert.equal(atAddresses(view, interfaces), view);
  assert.deepEqual(publishedInterfaces(view), new Set());
});

it("a port at a missing interface is answered at no address", () => {
  const port = { protocol: "tcp", publishedPort: 8080, targetPort: 80, boundTo: ["eth7"] } as const;
  const view = makeView({ services: [makeService(8080, { ports: [port] })] });
  const sets = desired(view, makeFacts(view)).ruleset.get("inet weft")?.sets;
  assert.deepEqual([...(sets?.get("bound")?.elements.keys() ?? [])], ["tcp . 8080"]);
  assert.equal(sets?.get("bound_to")?.elements.size, 0);
  assert.equal(sets?.get("bound_to6")?.elements.size, 0);
});

it("no address or network of a port is within another one, which the kernel's set would refuse", async () => {
  await fc.assert(
    fc.property(anyView, (view) => {
      for (const { ports } of atAddresses(view, makeFacts(view).interfaces).services) {
        for (const { boundTo = [] } of ports) {
          const nested = boundTo.filter((one) =>
            boundTo.some((other) => other !== one && isWithin(one.split("/")[0] ?? "", other)),
          );
          assert.deepEqual(nested, []);
        }
      }
    }),
  );
});

it("a changed address changes only set elements", () => {
  const port = { protocol: "tcp", publishedPort: 8080, targetPort: 80, boundTo: ["eth1"] } as const;
  const view = makeView({ services: [makeService(8080, { ports: [port] }), makeService(9090)] });
  const facts = makeFacts(view);
  const moved = { ...facts, interfaces: new Map([["eth1", ["10.7.0.2", "fd07::1"]]]) };
  const changes = plan(desired(view, facts), desired(view, moved));
  assert.deepEqual(changes.additions, []);
  assert.deepEqual(
    changes.transaction.map(({ kind }) => kind),
    ["elements.delete", "elements.add"],
  );
});
