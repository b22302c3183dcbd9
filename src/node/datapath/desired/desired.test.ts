import assert from "node:assert/strict";
import { test } from "node:test";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { desired } from "./desired.ts";
import { elementsOf } from "./kernel-state.ts";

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
