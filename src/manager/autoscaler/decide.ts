/** Decides a service's number of replicas from its recent loads. Pure. */

import { defined } from "../../base/data/defined.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import {
  isUnfinished,
  type ScaleChange,
  type ScaleObstacle,
  type Service,
} from "../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import {
  inRange,
  replicasOf,
  type ScalePolicy,
  TOLERANCE,
} from "../../shared/cluster/services/scale-labels.ts";
import type { Load } from "./task-loads.ts";

export const SURVEY_MS = 10_000;
/** A service grows to the lowest load of this many surveys. */
const BUSY_SURVEYS = 3;
/** It shrinks to the highest load of this many. */
export const QUIET_SURVEYS = 30;
/** After this many, new tasks have their full weight, and missing figures are no accident. */
const SETTLED_SURVEYS = 6;

export interface Decision {
  readonly change?: ScaleChange;
  readonly obstacle?: ScaleObstacle;
}

/** The further tasks that fit into the cluster, and the reason if they are fewer than wanted. */
export interface Room {
  readonly tasks: number;
  readonly refusal?: string;
}

export interface Situation {
  readonly policy: ScalePolicy;
  readonly replicas: number;
  /** One for each survey since the last growth, manual scaling or pause, the newest last. */
  readonly loads: readonly Load[];
  /** The number of slots with recent failures. */
  readonly failing?: number;
  readonly roomFor: (tasks: number) => Room;
}

/** Undefined while the loads are too few to replace the previous decision. */
export function decide(situation: Situation): Decision | undefined {
  const { policy, replicas: from, loads } = situation;
  const latest = (count: number, figure: keyof Load) =>
    loads.slice(-count).map((load) => load[figure]);
  const lowest = Math.min(...latest(BUSY_SURVEYS, "least"));
  if (inRange(policy, from) !== from)
    return { change: { from, to: inRange(policy, from), reason: "out-of-range", cores: lowest } };
  const busy = busyCores(situation);
  if (busy !== undefined) return growth(situation, busy);
  if (loads.length < SETTLED_SURVEYS) return undefined;
  if (situation.failing && latest(SETTLED_SURVEYS, "counted").every((tasks) => tasks === 0))
    return { obstacle: { kind: "failing-tasks" } };
  if (!latest(SETTLED_SURVEYS, "most").some(Number.isFinite))
    return { obstacle: { kind: "no-figures" } };
  const cores = Math.max(...latest(QUIET_SURVEYS, "most"));
  const to = inRange(policy, Math.ceil(cores / (policy.cores * (1 - TOLERANCE))));
  return loads.length >= QUIET_SURVEYS && to < from
    ? { change: { from, to, reason: "quiet", cores } }
    : {};
}

/**
 * The lowest load of the last surveys, if all of them exceed the target. Overload makes tasks die and nodes miss surveys.
 * So a survey with missing tasks is left out, unless the other tasks give a clear answer.
 */
function busyCores({
  policy,
  replicas,
  loads: measured,
  failing = 0,
}: Situation): number | undefined {
  // Among several dying tasks, one is always starting. It counts like the average of the others.
  const loads = measured.map((load) => {
    const counted = Math.min(replicas, load.counted + failing);
    return load.counted === 0 || counted <= load.counted
      ? load
      : { ...load, counted, least: (load.least / load.counted) * counted };
  });
  const exceeds = ({ least }: Load, tasks: number) =>
    least > tasks * policy.cores * (1 + TOLERANCE);
  const isBusy = (load: Load) => exceeds(load, replicas);
  const isCalm = (load: Load) => load.counted > 0 && !exceeds(load, load.counted);
  const clear = loads.filter((load) => isBusy(load) || isCalm(load)).slice(-BUSY_SURVEYS);
  const isRecent = loads.slice(-SETTLED_SURVEYS).some(isBusy);
  if (clear.length < BUSY_SURVEYS || !clear.every(isBusy) || !isRecent) return undefined;
  return Math.min(...clear.map(({ least }) => least));
}

function growth({ policy, replicas: from, roomFor }: Situation, cores: number): Decision {
  if (from === policy.max) return { obstacle: { kind: "maximum" } };
  const { tasks, refusal } = roomFor(inRange(policy, Math.ceil(cores / policy.cores)) - from);
  return defined({
    change: tasks === 0 ? undefined : ({ from, to: from + tasks, reason: "busy", cores } as const),
    obstacle: refusal === undefined ? undefined : ({ kind: "no-room", refusal } as const),
  });
}

/** Why the service is left alone. During an update, even a paused one, the load may be the new version's fault. */
export function pauseOf(service: Service): string | undefined {
  const { spec, updateStatus } = service;
  if (LABELS.hold.of(spec.labels) !== "false") return "the service is held";
  if (replicasOf(spec) === 0) return "the service has 0 replicas";
  if (canaryWaitOf(service) !== undefined) return "a canary waits";
  return isUnfinished(updateStatus) ? "an update is not complete" : undefined;
}
