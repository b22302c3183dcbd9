/** Records a release in the transaction that has written its services. Pure except for that transaction. */

import { present } from "../../base/data/defined.ts";
import type { Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import { isSameVersion } from "../../shared/cluster/services/same-version.ts";
import { isCurrent, PAYLOAD_KINDS } from "../store/queries/payload-versions.ts";
import {
  putRelease,
  type Release,
  type ReleaseOrigin,
  releasesOf,
  type ServiceChange,
  type Stay,
  type WayBack,
} from "../store/records/releases.ts";
import type { KeptSnapshot, Transaction } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { runningRelease, servicesOfStack } from "./running-release.ts";
import { works } from "./service-failure.ts";
import { runsAtWrite } from "./single-runs.ts";
import { hasSameFiles } from "./stack-rules.ts";
import { recordRuns } from "./stored-runs.ts";
import { lastWorkedOf, unprovenAfter } from "./unproven.ts";

export interface Written extends Pick<Release, "stack" | "choices"> {
  readonly origin: ReleaseOrigin;
  /** The store before the deploy's first write. */
  readonly earlier: KeptSnapshot;
  /** The services of the release. */
  readonly names: readonly string[];
  /** The services that the deploy has written or removed. */
  readonly touched: ReadonlySet<string>;
  /** The services that a rollback has not given their earlier versions. */
  readonly stayed?: readonly Stay[];
  /** Whether the deploy changes the stack. False if the deploy has written nothing, or only runs its jobs again. */
  readonly changes: boolean;
  readonly now: string;
}

/** Returns the release that the deploy waits for. That is the last one if the deploy only repeats it. */
export function beginRelease(tx: Transaction, written: Written): Release {
  const { stack, origin, choices, earlier, stayed, now } = written;
  const services = servicesOfStack(tx, stack);
  const specs = written.names.flatMap((name) => services.get(name)?.spec ?? []);
  const last = releasesOf(tx, stack).at(-1);
  if (last !== undefined && !written.changes && repeats(last, specs, origin)) return last;
  const number = (last?.number ?? 0) + 1;
  const unproven = last === undefined ? [] : unprovenAfter(earlier, last, Date.parse(now));
  recordRuns(tx, stack, earlier);
  if (last === undefined) recordFirstState(tx, written);
  else putRelease(tx, followed(last, number, written));
  const way = wayBack(tx, written, unproven);
  const others = unproven.filter(({ name }) => way.services.every((each) => each.name !== name));
  const state = { kind: "under way", way, ...present({ stayed }) } as const;
  const release = {
    ...origin,
    stack,
    number,
    createdAt: now,
    specs,
    choices,
    state,
    ...present({ unproven: others }),
  };
  putRelease(tx, release);
  return release;
}

/** The record of a release that gets a successor. */
function followed(
  { unproven: _unproven, ...last }: Release,
  number: number,
  { earlier, now }: Written,
): Release {
  const { state } = last;
  if (state.kind === "under way")
    return { ...last, state: { kind: "replaced", at: now, by: { release: number } } };
  if (state.kind !== "failed" || state.stayed.length > 0) return last;
  const services = servicesOfStack(earlier, last.stack);
  const hasRecovered =
    runningRelease(earlier, last.stack)?.number === last.number &&
    last.specs.every(({ name }) => works(earlier, services.get(name) as Service, Date.parse(now)));
  return { ...last, state: { ...state, ...present({ hasRecovered }) } };
}

function repeats(last: Release, specs: readonly ServiceSpec[], origin: ReleaseOrigin): boolean {
  const isKnown = (spec: ServiceSpec) =>
    last.specs.some((other) => other.name === spec.name && isSameVersion(other, spec));
  const stands = last.state.kind === "good" || last.state.kind === "under way";
  return stands && specs.every(isKnown) && hasSameFiles(last, origin);
}

/** Gives `weft rollback` a target in a stack that other commands have deployed. */
function recordFirstState(tx: Transaction, { stack, earlier, changes, now }: Written): void {
  const services = [...servicesOfStack(earlier, stack).values()];
  const isSound = services.every(
    (service) => runsAtWrite(service.spec) || works(earlier, service, Date.parse(now)),
  );
  if (!changes || services.length === 0 || !isSound) return;
  putRelease(tx, {
    stack,
    number: 0,
    createdAt:
      services
        .map(({ updatedAt }) => updatedAt)
        .sort()
        .at(-1) ?? now,
    user: "",
    files: [],
    specs: services.map(({ spec }) => spec),
    choices: {},
    state: { kind: "good", at: now },
  });
}

/**
 * Lists the services that decide the release's result. A write that only restarts a version which has worked adds none. A
 * release without any change tries the versions again that have not worked yet.
 */
function wayBack(tx: Transaction, written: Written, unproven: readonly ServiceChange[]): WayBack {
  const { stack, earlier, names, touched, changes, now } = written;
  const [stored, after] = [servicesOfStack(earlier, stack), servicesOfStack(tx, stack)];
  const retried = changes
    ? []
    : unproven.map(({ name }) => name).filter((name) => names.includes(name));
  const services = [...new Set([...touched, ...retried])].flatMap((name): ServiceChange | [] => {
    const [service, spec] = [stored.get(name), after.get(name)?.spec];
    if (service === undefined) return { name, before: stored.size === 0 ? "nothing" : "absent" };
    const before = lastWorkedOf(earlier, service, unproven, Date.parse(now));
    // An undo brings back a removed service also if it has never worked.
    if (spec === undefined)
      return { name, before: typeof before === "object" ? before : service.spec };
    const isRestart = typeof before === "object" && changedSettings(before, spec).length === 0;
    return isRestart && !runsAtWrite(spec) ? [] : { name, before };
  });
  const replaced = PAYLOAD_KINDS.flatMap((kind) =>
    tx
      .changesSince(kind, earlier)
      .flatMap(({ old, value }) =>
        old && value && isCurrent(old) && !isCurrent(value) ? { kind, id: old.id } : [],
      ),
  );
  return { services, payloads: replaced };
}
