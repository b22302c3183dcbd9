/** Plans one change of a container's rules and flows. Pure. */
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import type { NftTransaction } from "../../../kernel/nft/transaction.ts";
import { narrowVirtualIPs } from "./narrow-virtual-ips.ts";
import { type ActualRules, type ChangedFlows, changedFlows, endpointsOf } from "./sandbox-flows.ts";
import { sandboxRules, withNewChains } from "./sandbox-rules.ts";
import { asSeenFrom, type VirtualIP } from "./virtual-ips.ts";

export interface SandboxFacts {
  /** The file of the container's namespace. */
  readonly path: string;
  readonly keepsUnanswered: boolean;
}

/** The state of a container after a change. */
export interface AppliedRules {
  readonly virtualIPs: readonly VirtualIP[];
  /** All chains. The sets may lack the elements of virtual IPs that the change did not concern. */
  readonly rules: Ruleset;
}

export interface SandboxPlan {
  /** The rules that the plan compares. Both have all awaited virtual IPs, and all that are added or removed. */
  readonly before: Ruleset;
  readonly after: Ruleset;
  readonly steps: readonly NftTransaction[];
  readonly flows: ChangedFlows;
}

/** Compares everything. */
export function planSandbox(
  { path, keepsUnanswered }: SandboxFacts,
  actual: ActualRules,
  wanted: readonly VirtualIP[],
): SandboxPlan {
  const before = actual.rules;
  const after = sandboxRules(asSeenFrom(path, wanted), before, keepsUnanswered);
  const prepared = withNewChains(before, after);
  return {
    before,
    after,
    steps: [planTransaction(before, prepared), planTransaction(prepared, after)],
    flows: changedFlows(actual, { rules: after, endpoints: endpointsOf(wanted) }),
  };
}

/** Compares only the virtual IPs that have changed since the last plan. */
export function planSandboxSince(
  facts: SandboxFacts,
  applied: AppliedRules,
  wanted: readonly VirtualIP[],
): SandboxPlan {
  const { before, after } = narrowVirtualIPs(applied.virtualIPs, wanted);
  const rules = sandboxRules(asSeenFrom(facts.path, before), applied.rules, facts.keepsUnanswered);
  return planSandbox(facts, { virtualIPs: before, rules, endpoints: endpointsOf(before) }, after);
}
