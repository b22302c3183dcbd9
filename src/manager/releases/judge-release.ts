/** Judges a release that is under way, from a snapshot. Pure. */

import { type Service, type ServiceSpec, type Task } from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { isSameVersion } from "../../shared/cluster/services/same-version.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import { isHealthy, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { rollbackOf } from "../causes/services/update-causes.ts";
import { storedMountsOfTask } from "../orchestrator/placement/stored-files.ts";
import { hasFailed } from "../orchestrator/slots/task-end.ts";
import { isOfLatestSpec, unmetDependencies } from "../orchestrator/start-order/dependencies.ts";
import {
  type Failure,
  isUndoneBy,
  type Release,
  type ServiceChange,
  type WayBack,
} from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import { failureIn, works } from "./service-failure.ts";
import { runsAtWrite } from "./single-runs.ts";

/** The time that a database without a health check may need to accept clients, as when it first creates its files. */
const DATABASE_START_MS = 60_000;

export type Verdict =
  | { readonly kind: "under way" }
  /** Only a user's `weft promote` is missing. */
  | { readonly kind: "canary"; readonly service: string }
  | { readonly kind: "good" }
  | { readonly kind: "failed"; readonly failure: Failure; readonly undoes: boolean }
  | { readonly kind: "replaced"; readonly service: string };

interface Judged extends ServiceChange {
  readonly spec: ServiceSpec;
  readonly service: Service;
}

/**
 * Only the services that the release has written count.
 *
 * 1. If another command has given one of them another version, the release is replaced.
 * 2. It has failed if one of them has. It is undone if that service has a way back, and the file has not chosen `pause`.
 * 3. It is good when all of them work.
 */
export function judgeRelease(
  snapshot: Snapshot,
  release: Release,
  way: WayBack,
  nowMs: number,
): Verdict {
  const services = servicesOfStack(snapshot, release.stack);
  const judged: Judged[] = [];
  for (const change of way.services) {
    const spec = release.specs.find(({ name }) => name === change.name);
    const service = services.get(change.name);
    if (spec === undefined && service === undefined) continue;
    if (spec === undefined || service === undefined || !hasVersion(service, spec))
      return { kind: "replaced", service: change.name };
    judged.push({ ...change, spec, service });
  }
  const pauses = (name: string) => release.choices[name]?.includes("pause") === true;
  const starts = judged.map(({ service }) => answersFromMs(snapshot, service));
  const failed = judged.flatMap((each, at) => {
    if (each.hasPassed) return [];
    const countsFromMs = Math.max(Date.parse(release.createdAt), ...starts.toSpliced(at, 1));
    const failure = failureIn({ snapshot, nowMs, countsFromMs }, each.service, pauses(each.name));
    return failure ? { failure, undoes: isUndoneBy(release, each) } : [];
  });
  const first = failed.find(({ undoes }) => undoes) ?? failed[0];
  if (first !== undefined) return { kind: "failed", ...first };
  if (!judged.every(({ service }) => works(snapshot, service, nowMs))) return { kind: "under way" };
  const canary = judged.find(({ service }) => canaryWaitOf(service) !== undefined);
  return canary === undefined ? { kind: "good" } : { kind: "canary", service: canary.name };
}

/** Whether the service still has the release's version. The rollback that a file has asked for is the release's own failure. */
function hasVersion(service: Service, spec: ServiceSpec): boolean {
  return isSameVersion(service.spec, spec) || rollbackOf(service) === "automatic";
}

/**
 * When a database that the release restarts has begun to answer. Its clients may crash until then. A service with data
 * that has not started yet may turn out to be a database. A service that fails or waits for others excuses no crash.
 */
function answersFromMs(snapshot: Snapshot, service: Service): number {
  const { spec } = service;
  if (!keepsData(spec.taskTemplate) || runsAtWrite(spec)) return 0;
  const tasks = snapshot.tasksOfService(service.id);
  const latest = tasks.filter((task) => isOfLatestSpec(snapshot, service, task));
  if (!tasks.some(isWanted) || latest.some(hasFailed)) return 0;
  const serving = latest.find((task) => isWanted(task) && isHealthy(task));
  if (serving === undefined)
    return unmetDependencies(snapshot, spec).length > 0 ? 0 : Number.POSITIVE_INFINITY;
  if (storedMountsOfTask(serving).length === 0) return 0;
  const { orchestration, status, updatedAt } = serving;
  const startMs = Date.parse(orchestration?.runningAt ?? status.timestamp ?? updatedAt);
  return startMs + (hasCheck(serving) ? 0 : DATABASE_START_MS);
}

function hasCheck({ spec }: Task): boolean {
  return (spec.containerSpec.healthcheck?.test?.[0] ?? "NONE") !== "NONE";
}
