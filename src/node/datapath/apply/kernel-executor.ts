/** Executes plans on the host's kernel, step by step, in the order that loses no packet. */

import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import { allTo, type Conntrack, type Forget } from "../../../kernel/conntrack/conntrack.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { newChainsFirst } from "../../../kernel/nft/new-chains-first.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import type { FlowMeter } from "../conntrack/flow-meter.ts";
import type { HostNetwork } from "../host/host-network.ts";
import type { HostSettings } from "../host/settings.ts";
import type { Plan } from "../plan/kernel-plan.ts";
import { changesOf, type NetworkCommand } from "../plan/network-command.ts";
import type { Unanswered } from "../unanswered/unanswered.ts";

/** Entries kept of failed plans. With more, clients of the oldest ones find out by timeout. */
const PENDING_MAX = 10_000;
const NOTHING = { forget: [], gone: [], isWaitOver: false };

export interface KernelExecutorComponents {
  readonly log: Logger;
  readonly nft: Pick<Nft, "run">;
  readonly network: Pick<HostNetwork, "change" | "remove">;
  readonly conntrack: Conntrack;
  /** Absent if flows are not counted. */
  readonly flows: FlowMeter | undefined;
  /** Absent if packets of waiting clients are not kept. */
  readonly unanswered: Pick<Unanswered, "askAgain"> | undefined;
  readonly settings: HostSettings;
  readonly clock: Clock;
  readonly meters: Meters;
}

export class KernelExecutor {
  readonly #components: KernelExecutorComponents;
  /** Connection work of a plan that failed halfway. The next plan does not contain it. */
  #pending: Pick<Plan, "forget" | "gone" | "isWaitOver"> = NOTHING;

  constructor(components: KernelExecutorComponents) {
    this.#components = components;
  }

  /** Whether work of a failed plan remains. */
  get hasPending(): boolean {
    const { forget, gone, isWaitOver } = this.#pending;
    return forget.length + gone.length > 0 || isWaitOver;
  }

  /** Resolves when the kernel has the whole plan. `afterRules` runs as soon as new flows get the new rules. */
  async execute(plan: Plan, afterRules?: () => Promise<void>): Promise<void> {
    const { clock, meters, network, settings } = this.#components;
    const startedAt = clock.monotonic();
    const forget = eachOnce([...this.#pending.forget, ...plan.forget]);
    const gone = [...new Set([...this.#pending.gone, ...plan.gone])];
    const isWaitOver = this.#pending.isWaitOver || plan.isWaitOver;
    this.#pending = {
      forget: forget.slice(-PENDING_MAX),
      gone: gone.slice(-PENDING_MAX),
      isWaitOver,
    };
    await settings.remember(plan.additions);
    await network.change(plan.additions.flatMap(changesOf));
    for (const part of newChainsFirst(plan.transaction)) await commit(this.#components.nft, part);
    await this.#forget(forget);
    await afterRules?.();
    await network.remove(plan.removals.flatMap(changesOf));
    // Packets that passed the old rules may have started flows until now. From here on they find no route.
    await this.#release(gone);
    if (isWaitOver) this.#askAgain();
    this.#pending = NOTHING;
    meters.apply.observe(clock.monotonic() - startedAt);
  }

  /** Removes what the plan removes, and these links. Connections are not spared. */
  async clear(plan: Plan, links: readonly string[], endpoints: readonly string[]): Promise<void> {
    const deletions = links.map((name): NetworkCommand => ({ kind: "link.delete", name }));
    await commit(this.#components.nft, plan.transaction);
    await this.#components.network.remove([...plan.removals, ...deletions].flatMap(changesOf));
    await this.#forget(allTo(endpoints));
  }

  /** A failure is not fatal: the old connection only takes longer to end. */
  async #forget(forget: readonly Forget[]): Promise<void> {
    if (forget.length === 0) return;
    try {
      await this.#components.conntrack.forget(forget);
    } catch (error) {
      this.#components.log.warn("cannot delete conntrack entries", { error });
    }
  }

  /** Runs after the old rules and routes are gone. Clients whose packets were not kept retransmit on their own. */
  #askAgain(): void {
    const { log, unanswered } = this.#components;
    try {
      const packets = unanswered?.askAgain() ?? 0;
      if (packets > 0) log.info("waiting clients are connected to their task", { packets });
    } catch (error) {
      log.warn("waiting clients have to retransmit", { error });
    }
  }

  /** Runs last, when packets of these clients find no route. Clients that are not woken find out later. */
  async #release(gone: readonly string[]): Promise<void> {
    const { conntrack, flows, log } = this.#components;
    if (gone.length === 0) return;
    try {
      const clients = await conntrack.release(gone);
      if (clients > 0) log.info("clients of removed tasks are disconnected", { clients });
    } catch (error) {
      log.warn("clients of removed tasks are not disconnected", { error });
    }
    // The end of each forgotten flow has been counted by now.
    flows?.forget(gone);
  }
}

/** A failed plan usually comes again unchanged. */
function eachOnce(forget: readonly Forget[]): readonly Forget[] {
  return [...new Map(forget.map((one) => [JSON.stringify(one), one])).values()];
}
