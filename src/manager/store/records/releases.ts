/** The releases of stacks. Each one is a hidden secret, and has no secret's value and no registry login. */

import { onceForEach } from "../../../base/data/memo.ts";
import type {
  FileTarget,
  PayloadKind,
  Secret,
  ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { packPartOf } from "../../../shared/cluster/tasks/packs.ts";
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const PREFIX = `${HIDDEN_PREFIX}release~`;
/** The releases of a stack that the store keeps. The last good one stays in addition. */
export const RELEASES_KEPT = 10;

/** Writer: the API creates it, and the leader's release keeper gives it its result. */
export interface Release extends ReleaseOrigin {
  readonly stack: string;
  /** From 1 for each stack. Release 0 is the stack as other commands had deployed it before. */
  readonly number: number;
  readonly createdAt: string;
  /** The services of the files as the store had them after this release, the unchanged ones included. */
  readonly specs: readonly ServiceSpec[];
  /** By the service's name. */
  readonly choices: Readonly<Record<string, readonly Choice[]>>;
  readonly state: ReleaseState;
}

/** A file's setting that has Docker's default value. A spec omits it, but it counts before the defaults of a release. */
export type Choice = "update stop-first" | "rollback stop-first" | "pause";

export interface ReleaseOrigin {
  /** As "ada@laptop". The client names it. */
  readonly user: string;
  /** Without their directories, which differ between machines. */
  readonly files: readonly string[];
  /** Git's, as "251a1a0" or "251a1a0 with changes". */
  readonly commit?: string;
  /** The release that `weft rollback` has committed again. */
  readonly repeats?: number;
}

export type ReleaseState =
  | { readonly kind: "under way"; readonly way: WayBack }
  | {
      readonly kind: "good";
      readonly at: string;
      /** Present in its first minutes, because a program may need longer to crash than its update was monitored. */
      readonly way?: WayBack;
    }
  | {
      readonly kind: "failed";
      readonly at: string;
      readonly failure: Failure;
      readonly isUndone: boolean;
      readonly stayed: readonly Stay[];
      /** Present while the services are as the release has written them, and so may still recover. */
      readonly way?: WayBack;
    }
  | {
      readonly kind: "replaced";
      readonly at: string;
      /** A later release, or another command's write of this service. */
      readonly by: { readonly release: number } | { readonly service: string };
    };

/** The writes that undo a release. */
export interface WayBack {
  /** The services that decide the result, and those that the release has removed. */
  readonly services: readonly ServiceChange[];
  /** The versions of secrets and configs that were current before. A later one of the same name counts. */
  readonly payloads: readonly { readonly kind: PayloadKind; readonly id: string }[];
}

export interface ServiceChange {
  readonly name: string;
  /** `absent`: the release has added the service. `nothing`: the stack is new, or the service did not work before either. */
  readonly before: ServiceSpec | "absent" | "nothing";
}

export interface Failure {
  readonly service: string;
  /** As "its new version has failed 3 times in a row". */
  readonly reason: string;
  /** The task that has failed last. */
  readonly task?: { readonly id: string; readonly error: string };
}

/** A service that an undo does not return to its earlier version. */
export interface Stay {
  readonly service: string;
  /** `new`: it has no earlier version that has worked. `held`: the undo has given it `weft.hold`. */
  readonly as: "database" | "job" | "new" | "held";
}

/** The kept releases of all stacks, by the stack's name. The oldest comes first. */
export function releasesIn(snapshot: Snapshot): ReadonlyMap<string, readonly Release[]> {
  return releasesAmong(snapshot.list("secret"));
}

/** The oldest comes first. */
export function releasesOf(snapshot: Snapshot, stack: string): readonly Release[] {
  return releasesIn(snapshot).get(stack) ?? [];
}

/** Undefined once the release has its final result. */
export function wayBackOf({ state }: Release): WayBack | undefined {
  return "way" in state ? state.way : undefined;
}

/** The specs to which a rollback or an undo can return. Their images and configs have to stay. */
export function keptSpecsIn(snapshot: Snapshot): readonly ServiceSpec[] {
  return [...releasesIn(snapshot).values()].flat().flatMap((release) => {
    const way = wayBackOf(release);
    if (way === undefined) return release.state.kind === "good" ? release.specs : [];
    return [...release.specs, ...earlierSpecsOf(way)];
  });
}

/** The versions that a rollback or an undo needs. A rollback takes the present secrets, so only an undo needs old ones. */
export function keptPayloadsIn(snapshot: Snapshot, kind: PayloadKind): readonly string[] {
  const ways = [...releasesIn(snapshot).values()].flat().flatMap((each) => wayBackOf(each) ?? []);
  const containersOf = (specs: readonly ServiceSpec[]) =>
    specs.map(({ taskTemplate }) => taskTemplate.containerSpec);
  const kept = containersOf(keptSpecsIn(snapshot));
  const replaced = ways.flatMap(({ payloads }) => payloads.map(({ id }) => id));
  if (kind === "config")
    return [...replaced, ...kept.flatMap(({ configs = [] }) => configs.map((one) => one.configID))];
  const secrets = [
    ...containersOf(ways.flatMap(earlierSpecsOf)).flatMap(({ secrets = [] }) => secrets),
    ...kept.flatMap(({ secrets = [] }) => secrets.filter(isProjectPart)),
  ];
  return [...replaced, ...secrets.map(({ secretID }) => secretID)];
}

/** Whether the secret is a part of a project's directory. The parts fit only together, so a rollback restores them all. */
export function isProjectPart({ file }: { readonly file?: FileTarget }): boolean {
  return packPartOf(file?.name ?? "") !== undefined;
}

function earlierSpecsOf({ services }: WayBack): readonly ServiceSpec[] {
  return services.map(({ before }) => before).filter((before) => typeof before === "object");
}

export function isReleaseRecord({ spec }: Pick<Secret, "spec">): boolean {
  return spec.name.startsWith(PREFIX);
}

/** Also deletes the stack's releases that are no longer kept. */
export function putRelease(tx: Transaction, release: Release): void {
  putRecord(tx, nameOf(release), release);
  const releases = releasesOf(tx, release.stack);
  const lastGood = releases.findLast(({ state }) => state.kind === "good");
  for (const old of releases.slice(0, -RELEASES_KEPT)) if (old !== lastGood) deleteRelease(tx, old);
}

export function deleteRelease(tx: Transaction, release: Release): void {
  tx.delete("secret", recordID(nameOf(release)));
}

function nameOf({ stack, number }: Release): string {
  return `${PREFIX}${stack}~${number}`;
}

const releasesAmong = onceForEach((secrets: readonly Secret[]) => {
  const releases = secrets.filter(isReleaseRecord).map((secret) => contentOf(secret) as Release);
  return Map.groupBy(
    releases.sort((a, b) => a.number - b.number),
    ({ stack }) => stack,
  );
});
