/**
 * Computes the changes from one kernel state to another. Their order loses no packet: routes exist before rules use
 * them, and are removed after.
 */

import { type Forget } from "../../../kernel/conntrack/conntrack.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { NftTransaction } from "../../../kernel/nft/transaction.ts";
import { LINK } from "../../../shared/mesh/kernel-names.ts";
import { elementsOf, type KernelState } from "../desired/kernel-state.ts";
import { planForget, planGone } from "./forget.ts";
import type { NetworkCommand } from "./network-command.ts";
import { planNetwork } from "./network-plan.ts";

/** Steps in the order of execution. */
export interface Plan {
  readonly additions: readonly NetworkCommand[];
  readonly transaction: NftTransaction;
  readonly forget: readonly Forget[];
  readonly removals: readonly NetworkCommand[];
  /** Endpoints that no longer exist. */
  readonly gone: readonly string[];
  /** Whether clients were waiting for a task on some port, and the wait is over. */
  readonly isWaitOver: boolean;
}

/** The changes from `actual` to `desired`. Empty if they are equal. */
export function plan(actual: KernelState, desired: KernelState): Plan {
  const { additions, removals } = planNetwork(actual.network, desired.network);
  return {
    additions,
    transaction: planTransaction(actual.ruleset, desired.ruleset),
    forget: planForget(actual, desired),
    removals,
    gone: planGone(actual, desired),
    isWaitOver: isWaitOver(actual, desired),
  };
}

export function isEmpty(plan: Plan): boolean {
  return sizeOf(plan) === 0;
}

/** Number of commands. */
export function sizeOf({ additions, transaction, forget, removals, gone }: Plan): number {
  return [additions, transaction, forget, removals, gone].reduce(
    (sum, { length }) => sum + length,
    0,
  );
}

/** Whether the tunnel between nodes is about to be made, and encrypts. */
export function startsEncrypting({ additions }: Pick<Plan, "additions">): boolean {
  return additions.some(
    (command) =>
      command.kind === "link.add" && command.name === LINK && command.link.encrypted === true,
  );
}

function isWaitOver(actual: KernelState, desired: KernelState): boolean {
  return ["awaited", "shared_awaited", "shared_awaited6"].some((set) => {
    const awaited = elementsOf(desired, set);
    return [...elementsOf(actual, set).keys()].some((port) => !awaited.has(port));
  });
}
