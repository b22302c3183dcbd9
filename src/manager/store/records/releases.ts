/** The releases of stacks. Each one is a hidden secret, and has no secret's value and no registry login. */

import { onceForEach } from "../../../base/data/memo.ts";
import type { PayloadKind, Secret, ServiceSpec } from "../../../shared/cluster/objects.ts";
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const PREFIX = `${HIDDEN_PREFIX}release~`;
/** The releases of a stack that the store keeps. The last good one stays in addition. */
export const RELEASES_KEPT = 10;

/** Writer: the API creates it, and the leader's release keeper gives it its result. */
export interface Release extends ReleaseOrigin {
  readonly stack: string;
  /** From 1 for each stack. */
  readonly number: number;
  readonly createdAt: string;
  /** The services of the files as the store had them after this release, the unchanged ones included. */
  readonly specs: readonly ServiceSpec[];
  readonly state: ReleaseState;
}

export interface ReleaseOrigin {
  /** As "ada@laptop". The client names it. */
  readonly user: string;
  /** Without their directories, which differ between machines. */
  readonly files: readonly string[];
  /** Git's, with "-dirty" after it if tracked files had changes. */
  readonly commit?: string;
  /** The release that `weft rollback` has committed again. */
  readonly repeats?: number;
}

export type ReleaseState =
  | { readonly kind: "under way"; readonly way: WayBack }
  | { readonly kind: "good"; readonly at: string }
  | {
      readonly kind: "failed";
      readonly at: string;
      readonly failure: Failure;
      /** False for a new stack, which has nothing to return to. */
      readonly isUndone: boolean;
      readonly stayed: readonly Stay[];
    }
  | {
      readonly kind: "replaced";
      readonly at: string;
      /** A later release, or another command's write of this service. */
      readonly by: { readonly release: number } | { readonly service: string };
    };

/** The writes that undo a release. */
export interface WayBack {
  /** The services that the release has written or removed. */
  readonly services: readonly ServiceChange[];
  /** The versions of secrets and configs that were current before. */
  readonly payloads: readonly { readonly kind: PayloadKind; readonly id: string }[];
}

export interface ServiceChange {
  readonly name: string;
  /** `absent`: the release has created the service. `broken`: no version of it has ever worked. */
  readonly before: ServiceSpec | "absent" | "broken";
}

export interface Failure {
  readonly service: string;
  /** As "its new version has failed 3 times in a row". */
  readonly reason: string;
  /** The task that has failed last. */
  readonly task?: { readonly id: string; readonly error: string };
}

/** A service that an undo or a rollback leaves as it is. */
export interface Stay {
  readonly service: string;
  /** `new`: it has no earlier version that has worked. */
  readonly as: "database" | "job" | "new";
}

/** The kept releases of all stacks, by the stack's name. The oldest comes first. */
export function releasesIn(snapshot: Snapshot): ReadonlyMap<string, readonly Release[]> {
  return releasesAmong(snapshot.list("secret"));
}

/** The oldest comes first. */
export function releasesOf(snapshot: Snapshot, stack: string): readonly Release[] {
  return releasesIn(snapshot).get(stack) ?? [];
}

/** The specs to which a rollback or an undo can return. Their images and configs have to stay. */
export function keptSpecsIn(snapshot: Snapshot): readonly ServiceSpec[] {
  return [...releasesIn(snapshot).values()].flat().flatMap(({ specs, state }) => {
    if (state.kind === "good") return specs;
    if (state.kind !== "under way") return [];
    const earlier = state.way.services.map(({ before }) => before);
    return [...specs, ...earlier.filter((before) => typeof before === "object")];
  });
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
