/** Plans a change once for all containers with equal rules. */
import { narrowVirtualIPs } from "./narrow-virtual-ips.ts";
import {
  type AppliedRules,
  planSandboxSince,
  type SandboxFacts,
  type SandboxPlan,
} from "./sandbox-plan.ts";
import type { VirtualIP } from "./virtual-ips.ts";

type List = readonly VirtualIP[];

/** The way from one list of virtual IPs to the next. */
interface Change {
  readonly wanted: List;
  /** The compared virtual IPs whose endpoint depends on the container. */
  readonly sticky: List;
  /** By a container's outline and its sticky endpoints. */
  readonly plans: Map<string, SandboxPlan>;
}

/** For one view. Containers of the same networks have the same list object. */
export class SharedPlans {
  /** By the list before the change. */
  readonly #changes = new Map<List, Change>();

  planOf(facts: SandboxFacts, applied: AppliedRules, wanted: List): SandboxPlan {
    const { sticky, plans } = this.#changeOf(applied.virtualIPs, wanted);
    const key = [
      applied.outline,
      ...sticky.map(({ chosenBy }) => chosenBy?.get(facts.path)),
    ].join();
    const plan = plans.get(key) ?? planSandboxSince(facts, applied, wanted);
    plans.set(key, plan);
    return plan;
  }

  #changeOf(from: List, wanted: List): Change {
    const known = this.#changes.get(from);
    if (known?.wanted === wanted) return known;
    const { before, after } = narrowVirtualIPs(from, wanted);
    const sticky = [...before, ...after].filter(({ chosenBy }) => chosenBy !== undefined);
    const change: Change = { wanted, sticky, plans: new Map() };
    this.#changes.set(from, change);
    return change;
  }
}
