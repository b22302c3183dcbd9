/** The releases of stacks. Each one is a hidden secret, and has no secret's value and no registry login. */

import { defined } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import {
  type ContainerSpec,
  type FileTarget,
  type PayloadKind,
  type Secret,
  type ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { packPartOf } from "../../../shared/cluster/tasks/packs.ts";
import { type Snapshot, type Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const PREFIX = `${HIDDEN_PREFIX}release~`;
/** The number of a stack's releases that the store keeps. The last good one stays in addition. */
export const RELEASES_KEPT = 10;

/** One release of a stack. Writer: a deploy or a rollback creates it, and the leader's release keeper gives it its result. */
export interface Release extends ReleaseOrigin {
  readonly stack: string;
  /** The release's number, from 1 for each stack. Release 0 is the stack as other commands had deployed it before. */
  readonly number: number;
  readonly createdAt: string;
  /** The services of the files as the store had them after this release, the unchanged ones included. */
  readonly specs: readonly ServiceSpec[];
  /** The choices of each service, by the service's name. */
  readonly choices: Readonly<Record<string, readonly Choice[]>>;
  readonly state: ReleaseState;
  /** Only in a stack's last release: the services whose present version has not worked yet, with the last one that has. */
  readonly unproven?: readonly ServiceChange[];
}

/** A file's setting that has Docker's default value. A spec omits it, but it counts before the defaults of a release. */
export type Choice = "update stop-first" | "rollback stop-first" | "pause";

export interface ReleaseOrigin {
  /** The user who has made the release, as "ada@laptop". The client names it. */
  readonly user: string;
  /** The names of the stack's files, without their directories, which differ between machines. */
  readonly files: readonly string[];
  /** The files with variables, such as `.env`. A rollback has those of its target. */
  readonly envFiles?: readonly string[];
  /** The remotes of the Git repository, as "team/shop". A rollback has none. */
  readonly remotes?: readonly string[];
  /** The Git commit, as "251a1a0" or "251a1a0 with changes". */
  readonly commit?: string;
  /** The release that `weft rollback` has committed again. */
  readonly repeats?: number;
}

/** How far a release is. Each state but `under way` is final. */
export type ReleaseState =
  | {
      readonly kind: "under way";
      readonly way: WayBack;
      /** The services that a rollback has not given their earlier versions. */
      readonly stayed?: readonly Stay[];
    }
  | { readonly kind: "good"; readonly at: string }
  | {
      readonly kind: "failed";
      readonly at: string;
      readonly failure: Failure;
      readonly isUndone: boolean;
      readonly stayed: readonly Stay[];
      /** It was not undone, and all its services worked when the next release began. So a rollback may return to it. */
      readonly hasRecovered?: true;
    }
  | {
      readonly kind: "replaced";
      readonly at: string;
      /** A later release, or another command's write of this service. */
      readonly by: { readonly release: number } | { readonly service: string };
    };

/** The writes that undo a release. */
export interface WayBack {
  /** The services that the release has written or removed. They alone decide its result. */
  readonly services: readonly ServiceChange[];
  /** The versions of secrets and configs that the release has replaced. */
  readonly payloads: readonly { readonly kind: PayloadKind; readonly id: string }[];
}

export interface ServiceChange {
  readonly name: string;
  /** The last version that has worked. `absent`: the release has added the service. `nothing`: no version has worked. */
  readonly before: ServiceSpec | "absent" | "nothing";
  /** The service has worked while its release waited long for others. Its later crashes do not fail the release. */
  readonly hasPassed?: true;
}

export interface Failure {
  readonly service: string;
  /** The reason, as "it has failed 3 times in a row". */
  readonly reason: string;
  /** The task that has failed last. `hasNoLog`: its program has never started. */
  readonly task?: { readonly id: string; readonly error: string; readonly hasNoLog?: true };
  /** The problems that `weft why` had for that task. The undo may remove the task with its log. */
  readonly causes?: readonly KeptCause[];
}

export interface KeptCause {
  readonly problem: string;
  readonly fix: string;
  /** The last lines of the task's log or of its health check, without its secrets. */
  readonly output?: { readonly of: string; readonly lines: readonly string[] };
}

/**
 * A service that has not got its earlier version.
 *
 * - `database`: a new image has run on its stored files.
 * - `job`: it runs once, and has run.
 * - `new`: no earlier version has worked.
 * - `refused`: the earlier version fails the checks of a deploy.
 */
export type Stay =
  | { readonly service: string; readonly as: "database" | "job" | "new" }
  | { readonly service: string; readonly as: "refused"; readonly reason: string };

/** The kept releases of all stacks, by the stack's name. The oldest comes first. */
export function releasesIn(snapshot: Snapshot): ReadonlyMap<string, readonly Release[]> {
  return releasesAmong(snapshot.list("secret"));
}

/** The kept releases of the stack. The oldest comes first. */
export function releasesOf(snapshot: Snapshot, stack: string): readonly Release[] {
  return releasesIn(snapshot).get(stack) ?? [];
}

/** The writes that undo the release. Undefined once the release has its result. */
export function wayBackOf({ state }: Release): WayBack | undefined {
  return state.kind === "under way" ? state.way : undefined;
}

/** Whether a failure of this service undoes the release. It needs a way back, and a file that has not chosen `pause`. */
export function isUndoneBy({ choices }: Release, { name, before }: ServiceChange): boolean {
  return before !== "nothing" && !choices[name]?.includes("pause");
}

/** Whether a rollback may return to the release. */
export function hasWorked({ state }: Release): boolean {
  return state.kind === "good" || (state.kind === "failed" && state.hasRecovered === true);
}

/** The services that the release's undo or its rollback has not returned. */
export function stayedIn({ state }: Release): readonly Stay[] {
  return ("stayed" in state && state.stayed) || [];
}

/** The specs to which a rollback or an undo can return. Their images and configs have to stay. */
export function keptSpecsIn(snapshot: Snapshot): readonly ServiceSpec[] {
  return [...releasesIn(snapshot).values()].flatMap((releases) =>
    releases.flatMap((release) => [
      ...(hasWorked(release) || (release === releases.at(-1) && !isUndone(release))
        ? release.specs
        : []),
      ...[...(wayBackOf(release)?.services ?? []), ...(release.unproven ?? [])]
        .map(({ before }) => before)
        .filter((before) => typeof before === "object"),
    ]),
  );
}

export function isUndone({ state }: Release): boolean {
  return state.kind === "failed" && state.isUndone;
}

/** The versions that a rollback or an undo needs. Both take the current secrets, which an undo first gives their earlier content. */
export function keptPayloadsIn(snapshot: Snapshot, kind: PayloadKind): readonly string[] {
  const ways = [...releasesIn(snapshot).values()].flat().flatMap((each) => wayBackOf(each) ?? []);
  const replaced = ways.flatMap(({ payloads }) => payloads.map(({ id }) => id));
  const mounted = keptSpecsIn(snapshot).flatMap(({ taskTemplate }): readonly string[] => {
    const { configs = [], secrets = [] } = taskTemplate.containerSpec;
    return kind === "config"
      ? configs.map(({ configID }) => configID)
      : secrets.filter(isProjectPart).map(({ secretID }) => secretID);
  });
  return [...replaced, ...mounted];
}

/** Whether the secret is a part of a project's directory. The parts fit only together, so a rollback restores them all. */
export function isProjectPart({ file }: { readonly file?: FileTarget }): boolean {
  return packPartOf(file?.name ?? "") !== undefined;
}

/** The container's spec without the parts of packs. A user knows a project's directory, but not those parts. */
export function withoutPacks({
  secrets = [],
  configs = [],
  ...container
}: ContainerSpec): ContainerSpec {
  const isOwn = (reference: { readonly file?: FileTarget }) => !isProjectPart(reference);
  return { ...container, secrets: secrets.filter(isOwn), configs: configs.filter(isOwn) };
}

export function isReleaseRecord({ spec }: Pick<Secret, "spec">): boolean {
  return spec.name.startsWith(PREFIX);
}

/** Stores the release, and deletes the stack's releases that are no longer kept. */
export function putRelease(tx: Transaction, release: Release): void {
  putRecord(tx, nameOf(release), release);
  const releases = releasesOf(tx, release.stack);
  const lastGood = releases.findLast(hasWorked);
  for (const old of releases.slice(0, -RELEASES_KEPT)) if (old !== lastGood) deleteRelease(tx, old);
}

export function deleteRelease(tx: Transaction, release: Release): void {
  tx.delete("secret", recordID(nameOf(release)));
}

function nameOf({ stack, number }: Release): string {
  return `${PREFIX}${stack}~${number}`;
}

const releasesAmong = onceForEach((secrets: readonly Secret[]) => {
  const releases = secrets.filter(isReleaseRecord).map((secret) => migrated(contentOf(secret)));
  return Map.groupBy(
    releases.sort((a, b) => a.number - b.number),
    ({ stack }) => stack,
  );
});

/**
 * The release in today's form. Release 0.9.0 keeps the way back in a release with a result, and its undo puts services on
 * hold.
 */
const migrated = onceForEach((content: object): Release => {
  const release = content as Release;
  if (release.state.kind === "under way" || release.state.kind === "replaced") return release;
  const { way, ...state } = release.state as typeof release.state & { readonly way?: WayBack };
  if (state.kind === "good") return { ...release, state };
  const stayed = state.stayed.filter(({ as }: { readonly as: string }) => as !== "held");
  return { ...release, state: { ...state, stayed }, ...defined({ unproven: way?.services }) };
});

/**
 * Whether two releases belong to one project. Several projects may deploy into one stack. Releases of one project have the
 * same files, or a service in common.
 */
export function isOfSameProject(one: Release, other: Release): boolean {
  const isFirstState = one.number === 0 || other.number === 0;
  if (isFirstState || sameValue(one.files.toSorted(), other.files.toSorted())) return true;
  return one.specs.some(({ name }) => other.specs.some((spec) => spec.name === name));
}
