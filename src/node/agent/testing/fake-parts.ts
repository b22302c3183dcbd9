/** The parts of an agent that most tests do not look at. */
import { Meters } from "../../../base/metrics/meters.ts";
import { NO_PLUGINS } from "../../../shared/plugins/testing/no-plugins.ts";
import { FakeProxy } from "../../proxy/testing/fake-proxy.ts";
import type { AgentComponents } from "../agent.ts";

/** Neither the host nor a task has any problem. */
export function quietProbes(): AgentComponents["probes"] {
  return {
    connections: () => undefined,
    forwarding: () => ({ drops: false, engineRules: "present" }),
    hasSCTP: () => true,
    routes: () => [],
    runsProxy: () => false,
    firewalls: async () => ({}),
    firewallsChangedAt: () => 0,
    networkCounts: () => undefined,
    openAttempts: () => undefined,
    throttledPeriods: () => undefined,
  };
}

/** The node has no peer, no floating address, no plugin, and no copied image. */
export function fakeAgentParts() {
  return {
    meters: new Meters(),
    plugins: NO_PLUGINS,
    proxy: new FakeProxy(),
    probes: quietProbes(),
    gossip: {
      setMesh() {},
      setOwn() {},
      endpoints: {
        restoreHidden() {},
        restoreReady() {},
        starting: () => new Map(),
        overrides: () => new Map(),
        onOverrides() {},
      },
    },
    floating: { setMesh() {}, setLocal() {}, onStatus() {} },
    images: {
      has: async () => false,
      notePull: () => {},
      pinOf: () => undefined,
      provide: () => Promise.reject(new Error("no node has the image")),
    },
  } satisfies Partial<AgentComponents>;
}
