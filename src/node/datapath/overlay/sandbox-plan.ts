/** Plans one change of a container's rules and flows. Pure. */
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import type { FlowNote } from "./flow-notes.ts";
import { narrowVirtualIPs } from "./narrow-virtual-ips.ts";
import { directNote, outdatedAmong, possibleNotes } from "./sandbox-flows.ts";
import { type NoteLookup, noteLookup, type SandboxStep, stepOf } from "./sandbox-messages.ts";
import { awaitedOf, knownOf, sandboxRules, withNewChains } from "./sandbox-rules.ts";
import { asSeenFrom, type VirtualIP } from "./virtual-ips.ts";

export interface SandboxFacts {
  /** The file of the container's namespace. */
  readonly path: string;
  readonly keepsUnanswered: boolean;
}

/** The state of a container before a change. */
export interface ActualRules {
  readonly rules: Ruleset;
  /** The notes that it may have. Undefined if only conntrack knows all of its flows. */
  readonly notes: readonly FlowNote[] | undefined;
}

export const NO_RULES: ActualRules = { rules: new Map(), notes: undefined };

/** The state of a container after a change. */
export interface AppliedRules {
  readonly virtualIPs: readonly VirtualIP[];
  /** All chains. The sets may lack the elements of virtual IPs that the change did not concern. */
  readonly rules: Ruleset;
  /** The names of the chains and sets. They depend on the container's earlier virtual IPs. */
  readonly outline: string;
}

export interface SandboxPlan {
  readonly applied: AppliedRules;
  readonly steps: readonly SandboxStep[];
  /** The notes that need an action if the container has them. */
  readonly lookups: readonly NoteLookup[];
  /** Whether clients wait for a task after the change. */
  readonly isAwaiting: boolean;
  /** Whether the change ends the wait at a virtual IP. */
  readonly endsWait: boolean;
}

/** Compares everything. */
export function planSandbox(
  { path, keepsUnanswered }: SandboxFacts,
  { rules: before, notes }: ActualRules,
  wanted: readonly VirtualIP[],
): SandboxPlan {
  const after = sandboxRules(asSeenFrom(path, wanted), before, keepsUnanswered);
  const prepared = withNewChains(before, after);
  const steps = [planTransaction(before, prepared), planTransaction(prepared, after)];
  const added = new Set(knownOf(after)).difference(new Set(knownOf(before)));
  const possible = notes === undefined ? [] : [...notes, ...Array.from(added, directNote)];
  const awaited = new Set(awaitedOf(after));
  return {
    applied: { virtualIPs: wanted, rules: after, outline: outlineOf(after) },
    steps: steps.filter(({ length }) => length > 0).map(stepOf),
    lookups: outdatedAmong(possible, wanted).map(noteLookup),
    isAwaiting: awaited.size > 0,
    endsWait: awaitedOf(before).some((address) => !awaited.has(address)),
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
  const plan = planSandbox(facts, { rules, notes: possibleNotes(before) }, after);
  return { ...plan, applied: { ...plan.applied, virtualIPs: wanted } };
}

function outlineOf(rules: Ruleset): string {
  const names = [...rules.values()].flatMap(({ chains, sets }) => [
    ...chains.keys(),
    ...sets.keys(),
  ]);
  return names.sort().join();
}
