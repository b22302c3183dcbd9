import assert from "node:assert/strict";
import { test } from "node:test";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { desired, desiredEndpoints } from "./desired.ts";
import { elementsOf } from "./kernel-state.ts";
import type { MeshView } from "./mesh-view.ts";

test("a booting host refuses its published ports until its kernel forwards", () => {
  const services = [makeService(8080, { endpoints: [makeEndpoint({ nodeIndex: 2 })] })];
  const view = makeView({ services, reservedPorts: new Set(["tcp/8080"]) });
  const ports = (forwarding: boolean) => {
    const state = desired(view, { ...makeFacts(view), forwarding });
    return {
      forwarded: elementsOf(state, "services").size,
      reserved: elementsOf(state, "reserved_ports").size,
    };
  };
  assert.deepEqual(ports(false), { forwarded: 0, reserved: 1 });
  assert.deepEqual(ports(true), { forwarded: 1, reserved: 1 });
});

test("a task has its IPv6 address if any host-mode port serves IPv6, also before the mesh shows that", () => {
  const endpoint = makeEndpoint({ nodeIndex: 1 });
  const { taskID, address } = endpoint;
  const hostPort = (port: number, ipv6: boolean) =>
    ({ taskID, address, protocol: "tcp", publishedPort: port, targetPort: port, ipv6 }) as const;
  const hasIPv6 = (overrides: Partial<MeshView>) => {
    const view = makeView({ localLinks: [{ address, link: "veth1" }], ...overrides });
    return [...desiredEndpoints(view, makeFacts(view)).keys()].some((one) => one.includes(":"));
  };
  const services = [makeService(8080, { endpoints: [endpoint] })];
  assert.equal(hasIPv6({ hostPorts: [hostPort(80, true), hostPort(81, false)] }), true);
  assert.equal(hasIPv6({ hostPorts: [hostPort(80, true)], services }), true);
  assert.equal(hasIPv6({ hostPorts: [hostPort(80, false)], services }), false);
});
