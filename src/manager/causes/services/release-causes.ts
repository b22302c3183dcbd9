/** The recent release that has brought a crashing version. A good release is never undone, so the user has to decide. */

import { command } from "../../../base/text/shell-command.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { isSameVersion } from "../../../shared/cluster/services/same-version.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import {
  hasWorked,
  isOfSameProject,
  type Release,
  releasesOf,
} from "../../store/records/releases.ts";
import { type Cause, cause } from "../cause.ts";
import { isHarmful } from "../judgement.ts";
import type { Subject } from "../subject.ts";

/** The time for which a release counts as recent. After it, a crash more likely has another cause. */
const RECENT_MS = 24 * 3_600_000;

export function releaseCauses(
  { snapshot, service, nowMs }: Subject,
  failures: readonly Cause[],
): readonly Cause[] {
  const stack = stackOf(service.spec);
  if (stack === undefined || !failures.some(isHarmful)) return [];
  const isPresent = (spec: ServiceSpec) =>
    spec.name === service.spec.name && isSameVersion(spec, service.spec);
  const hasVersion = ({ specs }: Release) => specs.some(isPresent);
  const good = releasesOf(snapshot, stack).filter(hasWorked);
  const at = good.findIndex(hasVersion);
  const brought = good[at];
  const before = good
    .slice(0, Math.max(0, at))
    .findLast((each) => brought && isOfSameProject(each, brought));
  if (
    brought === undefined ||
    before === undefined ||
    nowMs - Date.parse(brought.createdAt) > RECENT_MS
  )
    return [];
  const problem = `this version is new in release ${brought.number}`;
  const fix = `If that release is the cause, run ${command("weft", "rollback", stack, String(before.number))}.`;
  return [cause({ kind: "recent-release", severity: "warning", harm: "none", problem, fix })];
}
