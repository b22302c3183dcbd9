/** Writes the result of a stack's last release, together with its undo. Pure except for the transaction. */

import { present } from "../../base/data/defined.ts";
import { canaryWaitOf } from "../../shared/cluster/services/canary.ts";
import { putLastRuns } from "../store/records/last-runs.ts";
import {
  deleteRelease,
  putRelease,
  type Release,
  type ReleaseState,
  releasesOf,
  type ServiceChange,
} from "../store/records/releases.ts";
import type { Transaction } from "../store/store.ts";
import { judgeRelease } from "./judge-release.ts";
import { servicesOfStack } from "./running-release.ts";
import { works } from "./service-failure.ts";
import { recordRuns } from "./stored-runs.ts";
import { undoRelease } from "./undo.ts";
import { unprovenAfter } from "./unproven.ts";

/**
 * The age from which each working service of a release has passed, so that a later outage undoes nothing. A release can
 * wait for days, as for a canary's promotion.
 */
const LONG_WAIT_MS = 10 * 60_000;

type UnderWay = Extract<ReleaseState, { readonly kind: "under way" }>;

/** Returns the stack's last release if its state has changed. A stack's releases end with its last service. */
export function settleStack(tx: Transaction, stack: string, nowMs: number): Release | undefined {
  const releases = releasesOf(tx, stack);
  if (servicesOfStack(tx, stack).size === 0) {
    for (const release of releases) deleteRelease(tx, release);
    putLastRuns(tx, stack, []);
    return undefined;
  }
  recordRuns(tx, stack);
  const last = releases.at(-1);
  if (last?.state.kind !== "under way") return undefined;
  const state = nextState(tx, last, last.state, nowMs);
  if (state === undefined) return undefined;
  const { unproven: carried = [], ...record } = last;
  const unproven = state.kind === "under way" ? carried : unprovenAfter(tx, last, nowMs);
  const release = { ...record, state, ...present({ unproven }) };
  putRelease(tx, release);
  return release;
}

/** The release's next state. Undefined if the state stays as it is. */
function nextState(
  tx: Transaction,
  release: Release,
  state: UnderWay,
  nowMs: number,
): ReleaseState | undefined {
  const { way, stayed = [] } = state;
  const verdict = judgeRelease(tx, release, way, nowMs);
  const at = new Date(nowMs).toISOString();
  switch (verdict.kind) {
    case "under way":
    case "canary":
      return withPassed(tx, release, state, nowMs);
    case "good": {
      const [first] = stayed;
      if (first === undefined) return { kind: "good", at };
      const failure = {
        service: first.service,
        reason: "a newer image has run on its stored files",
      };
      return { kind: "failed", at, failure, isUndone: false, stayed };
    }
    case "replaced":
      return { kind: "replaced", at, by: { service: verdict.service } };
    case "failed": {
      const { failure, undoes: isUndone } = verdict;
      const left = isUndone ? undoRelease(tx, { release, failure, now: at }, way) : stayed;
      return { kind: "failed", at, failure, isUndone, stayed: left };
    }
  }
}

/** Marks the services that have passed. Undefined unless a further one has. */
function withPassed(
  tx: Transaction,
  { stack, createdAt }: Release,
  state: UnderWay,
  nowMs: number,
): UnderWay | undefined {
  if (nowMs - Date.parse(createdAt) < LONG_WAIT_MS) return undefined;
  const stored = servicesOfStack(tx, stack);
  const passes = ({ name, hasPassed }: ServiceChange) => {
    const service = stored.get(name);
    return (
      !hasPassed &&
      service !== undefined &&
      canaryWaitOf(service) === undefined &&
      works(tx, service, nowMs)
    );
  };
  if (!state.way.services.some(passes)) return undefined;
  const services = state.way.services.map((each) =>
    passes(each) ? { ...each, hasPassed: true as const } : each,
  );
  return { ...state, way: { ...state.way, services } };
}
