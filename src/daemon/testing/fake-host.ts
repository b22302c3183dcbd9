/** The parts of a node that `daemon.ts` gets from the host, in memory. */

import { Meters } from "../../base/metrics/meters.ts";
import { quietProbes } from "../../node/agent/testing/fake-parts.ts";
import { FakeImages } from "../../node/engine/testing/fake-images.ts";
import type { FlowHandover } from "../../node/floating/flows/handover.ts";
import { FakeProxy } from "../../node/proxy/testing/fake-proxy.ts";
import { NO_PLUGINS } from "../../shared/plugins/testing/no-plugins.ts";
import type { NodeComponents } from "../life/node-life.ts";
import type { ManagerComponents } from "../manager/manager-role.ts";

/** Floating addresses move without their connections. */
const NO_HANDOVER: FlowHandover = {
  start: async () => {},
  takeOver: (_move, hold) => hold(),
  release: (_address, drop) => drop(),
  delayResets: async () => {},
  stop: async () => {},
  reset: async () => {},
};

/** Each test adds its own clock and log, and for a member also Engine, keeper and datapath. */
export function fakeHostParts() {
  return {
    meters: new Meters(),
    plugins: NO_PLUGINS,
    imageStore: new FakeImages(),
    imageSource: { read: async () => undefined, pinIfPrivate: async () => undefined },
    openProxy: () => new FakeProxy(),
    probes: quietProbes(),
    openFlows: () => NO_HANDOVER,
    ensureKeeper: async () => {},
    checkHost: async () => {},
  } satisfies Partial<NodeComponents & ManagerComponents>;
}
