import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { possibleNotes } from "./sandbox-flows.ts";
import { NO_RULES, planSandbox, planSandboxSince, type SandboxPlan } from "./sandbox-plan.ts";
import { knownOf } from "./sandbox-rules.ts";
import type { VirtualIP } from "./virtual-ips.ts";

const FACTS = { path: "/run/docker/netns/a1", keepsUnanswered: true };
const ADDRESSES = ["10.0.1.2", "10.0.1.3", "10.0.1.4", "10.0.1.5", "fd00::2"];

/** Few endpoints, so that virtual IPs often share one. */
function anyVirtualIP(address: string): fc.Arbitrary<VirtualIP> {
  const prefix = address.slice(0, -1);
  const endpoints = Array.from({ length: 9 }, (_, at) => `${prefix}${11 + at}`);
  const some = fc.subarray(endpoints, { maxLength: 2 });
  const kind = fc.constantFrom("plain", "plain", "awaited", "canary", "sticky");
  return fc.tuple(some, some, kind).map(([live, draining, is]): VirtualIP => {
    const plain = { address, live, draining };
    const [first, second] = live;
    if (first === undefined) return is === "awaited" ? { ...plain, awaited: true } : plain;
    if (is === "sticky") return { ...plain, chosenBy: new Map([[FACTS.path, first]]) };
    return is === "canary" && second ? { ...plain, chosen: live, canaryPercent: 5 } : plain;
  });
}

const anyChange = fc
  .constantFrom(...ADDRESSES)
  .chain((address) => fc.tuple(fc.constant(address), fc.option(anyVirtualIP(address))));

/** The effects of a plan, without the order of its commands and addresses. */
function effectsOf({ steps, lookups, isAwaiting, endsWait }: SandboxPlan) {
  const sorted = (list: readonly unknown[]) => list.map((one) => JSON.stringify(one)).sort();
  return {
    steps: steps.map(({ transaction }) => sorted(transaction)),
    lookups: sorted(lookups.map(({ note }) => note)),
    waits: [isAwaiting, endsWait],
  };
}

test("a plan for the changed virtual IPs is the plan for all", async () => {
  const anyLife = fc.array(fc.array(anyChange, { maxLength: 3 }), { minLength: 6 });
  await fc.assert(
    fc.property(anyLife, (life) => {
      const present = new Map<string, VirtualIP | null>();
      let virtualIPs: readonly VirtualIP[] = [];
      let whole = planSandbox(FACTS, NO_RULES, virtualIPs);
      let narrow = whole;
      for (const changes of life) {
        for (const [address, virtualIP] of changes) present.set(address, virtualIP);
        const wanted = [...present.values()].filter((one) => one !== null);
        const actual = { rules: whole.applied.rules, notes: possibleNotes(virtualIPs) };
        whole = planSandbox(FACTS, actual, wanted);
        narrow = planSandboxSince(FACTS, narrow.applied, wanted);
        assert.deepEqual(effectsOf(narrow), effectsOf(whole));
        virtualIPs = wanted;
      }
    }),
    { numRuns: 100 },
  );
});

test("unchanged virtual IPs are not planned", () => {
  const virtualIPs = ADDRESSES.map((address) => ({ address, live: [`${address}0`], draining: [] }));
  const { applied } = planSandbox(FACTS, NO_RULES, virtualIPs);
  const wanted = virtualIPs.map((one, at) => (at === 1 ? { ...one, live: [] } : one));
  const { rules } = planSandboxSince(FACTS, applied, wanted).applied;
  assert.deepEqual(knownOf(rules), ["10.0.1.3"]);
});
