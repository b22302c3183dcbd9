/** Makes the writes of `weft rollback`, which commits an earlier good release again. Pure except for the transaction. */
import { defined, present } from "../../base/data/defined.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Transaction } from "../store/store.ts";
import { goBack } from "./go-back.ts";
import { withPresentPrivateFiles } from "./private-files.ts";
import { surplusOf, type TargetChoice, targetOf } from "./rollback-target.ts";
import { servicesOfStack } from "./running-release.ts";
import { hasChanges, type Plan, refusalText } from "./stack-writes.ts";

export interface Rollback extends TargetChoice {
  readonly user: string;
  readonly now: string;
}

export function planRollback(tx: Transaction, rollback: Rollback): Plan {
  const { stack, user, isForced, now } = rollback;
  const earlier = tx.kept();
  const target = targetOf(earlier, rollback);
  const stored = servicesOfStack(earlier, stack);
  const specs = target.specs.map((spec) => {
    const service = stored.get(spec.name);
    return service ? withPresentPrivateFiles(tx, spec, service.spec) : spec;
  });
  const returned = goBack(tx, { stack, specs, surplus: surplusOf(earlier, target), isForced, now });
  const stayed = returned.stayed.filter(({ as }) => as === "database");
  const { files, envFiles, commit, choices, number: repeats } = target;
  const isAtTarget = target === releasesOf(earlier, stack).at(-1) && stayed.length === 0;
  return {
    answer: {
      Services: returned.services,
      Refusals: returned.refused.map(refusalText),
      Others: [],
      Warnings: [],
      Repeats: repeats,
      ...present({ Stayed: stayed.map(({ service }) => service) }),
    },
    written: {
      stack,
      origin: { user, files, repeats, ...defined({ envFiles, commit }) },
      choices,
      earlier,
      names: specs.map(({ name }) => name),
      stayed,
      changes: hasChanges(returned.services) || !isAtTarget,
      now,
    },
  };
}
