/** Chooses the release to which `weft rollback` returns, and the services that it removes. Pure. */

import { InvalidParameterError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import type { Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import {
  hasWorked,
  isOfSameProject,
  isUndone,
  type Release,
  releasesOf,
  stayedIn,
} from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { runningRelease, servicesOfStack } from "./running-release.ts";

export interface TargetChoice {
  readonly stack: string;
  readonly number?: number;
  readonly isForced: boolean;
}

export function targetOf(snapshot: Snapshot, { stack, number, isForced }: TargetChoice): Release {
  const releases = releasesOf(snapshot, stack);
  if (releases.length === 0) throw new InvalidParameterError(noReleaseText(snapshot, stack));
  const list = `${command("weft", "releases", stack)} lists the releases`;
  if (number === undefined) {
    const found = defaultTargetOf(releases, runningRelease(snapshot, stack), isForced);
    if (found !== undefined) return found;
    throw new InvalidParameterError(`${stack} has no earlier good release: ${list}`);
  }
  const named = releases.find((release) => release.number === number);
  if (named === undefined)
    throw new InvalidParameterError(`${stack} keeps no release ${number}: ${list}`);
  if (hasWorked(named)) return named;
  throw new InvalidParameterError(
    `release ${number} has never worked, so it is no way back: ${list}`,
  );
}

/** The services that later releases of the target's project have created. */
export function surplusOf(snapshot: Snapshot, target: Release): readonly Service[] {
  const later = releasesOf(snapshot, target.stack).filter(
    (release) => release.number > target.number && isOfSameProject(release, target),
  );
  const lists = ({ specs }: Release, name: string) => specs.some((spec) => spec.name === name);
  return [...servicesOfStack(snapshot, target.stack).values()].filter(
    ({ spec: { name }, createdAt }) =>
      createdAt > target.createdAt &&
      !lists(target, name) &&
      later.some((release) => lists(release, name)),
  );
}

/**
 * The first case that applies:
 *
 * 1. After a rollback that has left a service, `--force` finishes that rollback.
 * 2. After any other rollback that is not good, it is the release before that one's target.
 * 3. If a good release runs as a whole, it is the one before. So each further rollback goes further back.
 * 4. Otherwise it is the last good release.
 */
function defaultTargetOf(
  all: readonly Release[],
  running: Release | undefined,
  isForced: boolean,
): Release | undefined {
  const last = all.at(-1) as Release;
  const targets = all.filter((release) => hasWorked(release) && isOfSameProject(release, last));
  const before = (from: Release) =>
    targets.findLast(
      (release) => release.number < originOf(all, from) && !hasSameSpecs(release, from),
    );
  const isPartial = stayedIn(last).some(({ as }) => as === "database" || as === "refused");
  if (last.repeats !== undefined && last.state.kind !== "good") {
    const isFinished = isForced && isPartial && !isUndone(last);
    return isFinished ? targets.find(({ number }) => number === last.repeats) : before(last);
  }
  return running && hasWorked(running) && !isPartial ? before(running) : targets.at(-1);
}

/** The number of the deploy whose versions the release has. */
function originOf(releases: readonly Release[], { number, repeats }: Release): number {
  const repeated = releases.find((release) => release.number === repeats);
  return repeated === undefined ? (repeats ?? number) : originOf(releases, repeated);
}

/**
 * Whether two releases have the same versions. A deploy of the old file after an undo repeats a release, so a return to
 * that would change nothing.
 */
function hasSameSpecs({ specs }: Release, other: Release): boolean {
  const isKnown = (spec: ServiceSpec) =>
    other.specs.some((each) => each.name === spec.name && changedSettings(each, spec).length === 0);
  return specs.length === other.specs.length && specs.every(isKnown);
}

function noReleaseText(snapshot: Snapshot, name: string): string {
  const service = snapshot.list("service").find(({ spec }) => spec.name === name);
  if (service === undefined) {
    return servicesOfStack(snapshot, name).size === 0
      ? `stack ${name} not found`
      : `${name} has no release, because 'weft deploy' has not deployed it. 'docker service rollback' returns one service`;
  }
  return `${name} is a service, and not a stack. Docker's CLI does that: ${command("docker", "service", "rollback", name)}`;
}
