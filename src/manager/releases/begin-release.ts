/** Records a release in the transaction that has written its services. Pure except for that transaction. */
import type { ServiceSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { isCurrent, PAYLOAD_KINDS } from "../store/queries/payload-versions.ts";
import {
  putRelease,
  type Release,
  type ReleaseOrigin,
  releasesOf,
  type ServiceChange,
  type WayBack,
  wayBackOf,
} from "../store/records/releases.ts";
import type { KeptSnapshot, Transaction } from "../store/store.ts";
import { replacedState } from "./release-keeper.ts";
import { isSameVersion, servicesOfStack } from "./running-release.ts";
import { works } from "./service-failure.ts";
import { mayHaveConverted, runsAtWrite } from "./staying.ts";

export interface Written extends Pick<Release, "stack" | "choices"> {
  readonly origin: ReleaseOrigin;
  /** The store before the deploy's first write. */
  readonly earlier: KeptSnapshot;
  /** The services of the release. */
  readonly names: readonly string[];
  /** The services that the deploy has written or removed. */
  readonly touched: ReadonlySet<string>;
  /** The services that a rollback leaves as they are. They do not decide its result. */
  readonly staying?: ReadonlySet<string>;
  /** False if the deploy has written nothing, or only runs its jobs again. */
  readonly changes: boolean;
  readonly now: string;
}

/** Returns the release that the deploy waits for. That is the last one if the deploy only repeats it. */
export function beginRelease(tx: Transaction, written: Written): Release {
  const { stack, origin, choices, now } = written;
  const services = servicesOfStack(tx, stack);
  const specs = written.names.flatMap((name) => services.get(name)?.spec ?? []);
  const last = releasesOf(tx, stack).at(-1);
  if (last !== undefined && !written.changes && repeats(last, specs, origin)) return last;
  const number = (last?.number ?? 0) + 1;
  if (last === undefined) recordFirstState(tx, written);
  else if (wayBackOf(last) !== undefined)
    putRelease(tx, { ...last, state: replacedState(last, now, { release: number }) });
  const inherited = last && last.state.kind !== "good" ? wayBackOf(last) : undefined;
  const state = { kind: "under way", way: wayBack(tx, written, inherited) } as const;
  const release = { ...origin, stack, number, createdAt: now, specs, choices, state };
  putRelease(tx, release);
  return release;
}

function repeats(last: Release, specs: readonly ServiceSpec[], { files }: ReleaseOrigin): boolean {
  const isKnown = (spec: ServiceSpec) =>
    last.specs.some((other) => other.name === spec.name && isSameVersion(other, spec));
  const stands = last.state.kind === "good" || last.state.kind === "under way";
  return stands && specs.every(isKnown) && sameValue(last.files, files);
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

/** A release that has not proven itself is no way back. Its successor takes over its way, and judges its services too. */
function wayBack(tx: Transaction, written: Written, inherited: WayBack | undefined): WayBack {
  const { stack, earlier, names, touched, staying, now } = written;
  const [before, after] = [servicesOfStack(earlier, stack), servicesOfStack(tx, stack)];
  const known = new Map(inherited?.services.map((change) => [change.name, change.before]));
  const beforeOf = (name: string): ServiceChange["before"] | undefined => {
    const [stored, handedOn] = [before.get(name), known.get(name)];
    // The versions before a database's present one may not read its files any more.
    if (stored && handedOn !== "nothing" && touched.has(name) && mayHaveConverted(earlier, stored))
      return stored.spec;
    if (handedOn !== undefined && handedOn !== "nothing") return handedOn;
    if (stored === undefined) return before.size === 0 ? "nothing" : "absent";
    const hasWorked = works(earlier, stored, Date.parse(now));
    if (!touched.has(name)) return hasWorked ? undefined : "nothing";
    if (handedOn === "nothing" && !hasWorked) return "nothing";
    // The write has chosen the previous spec, and has skipped a version that never ran.
    return (hasWorked ? undefined : after.get(name)?.previousSpec) ?? stored.spec;
  };
  const removed = [...touched, ...known.keys()].filter((name) => !after.has(name));
  const services = [...new Set([...names, ...removed])]
    .filter((name) => staying?.has(name) !== true)
    .flatMap((name) => {
      const spec = beforeOf(name);
      return spec === undefined ? [] : { name, before: spec };
    });
  const replaced = PAYLOAD_KINDS.flatMap((kind) =>
    tx
      .changesSince(kind, earlier)
      .flatMap(({ old, value }) =>
        old && value && isCurrent(old) && !isCurrent(value) ? { kind, id: old.id } : [],
      ),
  );
  return { services, payloads: [...replaced, ...(inherited?.payloads ?? [])] };
}
