/** Reads each path that a project mounts, and finds the files that it sends. */
import { hash } from "node:crypto";
import { join, posix } from "node:path";
import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { type PackEntry, privateEntriesOf } from "../../shared/cluster/tasks/packs.ts";
import {
  DIRECTORY_LABEL,
  LAYOUT_LABEL,
  layoutText,
} from "../../shared/cluster/volumes/project-mounts.ts";
import { type Tracked, trackedIn } from "./git-files.ts";
import { examine, FILES_MAX, NO_TREE, type Tree, TreeReader } from "./own-paths.ts";
import { type OwnMount, pathIn } from "./path-roles.ts";

/** A volume that a node has, or that a service of the stack mounts. */
export interface KnownVolume {
  /** Whether the volume has files. It is true also if its node cannot tell. */
  readonly hasFiles: boolean;
  /** The labels in the services' mounts. Absent if none mounts it. */
  readonly labels?: Labels;
}

export interface PlacesInit {
  readonly stack: string;
  /** The known volumes, by name. */
  readonly volumes: ReadonlyMap<string, KnownVolume>;
  /** Whether a volume without files gets those that Git does not track. */
  readonly copiesUntracked: boolean;
}

/** A path of the user's machine. */
export type Path = Pick<OwnMount, "name" | "source" | "found">;

/** Files that travel together. */
export interface Bundle {
  readonly key: string;
  readonly entries: readonly PackEntry[];
  /** The owner of the first entry that other users cannot read. */
  readonly owner: Tree["owner"];
  /** The paths of the files that Git does not track. */
  readonly untracked: readonly string[];
}

/** One source of mounts, with the files that it sends. */
export interface Place extends Path {
  readonly files: Bundle;
  readonly volume?: {
    readonly name: string;
    readonly isInGit: boolean;
    readonly labels: Labels;
    /** The files that Git does not track. */
    readonly others: readonly string[];
    /** The untracked files, if the volume begins with them. */
    readonly first?: Bundle;
  };
}

const NAME_LENGTH_MAX = 64;
const HASH_LENGTH = 6;
/** The length of a part's suffix, as ".20". */
const PART_SUFFIX_LENGTH = 3;

/** The key of a path, as "init.sql-3fa2c1". The hash keeps paths of one name apart, and from the project's own objects. */
function keyOf(path: string, stack: string, purpose = ""): string {
  const room = NAME_LENGTH_MAX - `${stack}_-`.length - HASH_LENGTH - PART_SUFFIX_LENGTH;
  const name = posix.basename(path).replaceAll(/[^\w.-]/g, "-");
  const readable = (/^[.-]*$/.test(name) ? "project" : name).slice(0, Math.max(0, room));
  return `${readable}-${hash("sha256", purpose + path).slice(0, HASH_LENGTH)}`;
}

export function volumeNameOf(path: string, stack: string): string {
  return `${stack}_${keyOf(path, stack)}`;
}

/** The stack's volumes inside these directories. Their writers may be in an inactive profile. */
export function keptPathsIn(
  mounts: readonly Path[],
  { volumes }: PlacesInit,
): Promise<readonly Path[]> {
  const names = [...volumes.values()].flatMap(({ labels }) => labels?.[DIRECTORY_LABEL] ?? []);
  const paths = names.flatMap((name) =>
    mounts.flatMap((outer) => {
      const inner = name.startsWith("~") === outer.name.startsWith("~") && pathIn(outer.name, name);
      return inner ? { name, source: join(outer.source, inner) } : [];
    }),
  );
  return Promise.all(paths.map(async (path) => ({ ...path, found: await examine(path.source) })));
}

export async function readPlaces(
  paths: readonly Path[],
  isVolume: (path: Path) => boolean,
  init: PlacesInit,
): Promise<readonly Place[]> {
  const reader = new TreeReader();
  const places: Place[] = [];
  // A path can have two names, as with `~`. The same one must count at each deploy.
  for (const path of paths.toSorted((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)))) {
    const { name, source, found } = path;
    if (places.some((place) => place.source === source)) continue;
    const skipped = paths.filter(isVolume).flatMap((other) => pathIn(source, other.source) || []);
    const tracked = found.endsWith("file") ? undefined : await trackedIn(source);
    refuseAbsent(name, tracked);
    const read = (wanted: TreeWanted) => reader.read(source, { name, skipped, ...wanted });
    places.push(
      isVolume(path)
        ? await volumePlace(path, tracked, read, init)
        : filesPlace(path, found === "tracked file" ? ["."] : tracked?.files, await read({}), init),
    );
  }
  return places;
}

type TreeWanted = { readonly only?: readonly string[]; readonly except?: readonly string[] };

function refuseAbsent(name: string, tracked: Tracked | undefined): void {
  const [absent] = tracked?.absent ?? [];
  if (absent === undefined) return;
  throw new InvalidParameterError(
    `${absent === "." ? name : `${name}/${absent}`} belongs to a submodule that is not checked out. Run 'git submodule update --init --recursive'`,
  );
}

function filesPlace(
  path: Path,
  tracked: readonly string[] | undefined,
  tree: Tree,
  { stack }: PlacesInit,
): Place {
  return { ...path, files: bundleOf(keyOf(path.name, stack), tree, tracked) };
}

async function volumePlace(
  path: Path,
  tracked: Tracked | undefined,
  read: (wanted: TreeWanted) => Promise<Tree>,
  { stack, volumes, copiesUntracked }: PlacesInit,
): Promise<Place> {
  const { files = [] } = tracked ?? {};
  const name = volumeNameOf(path.name, stack);
  const known = volumes.get(name);
  const tree = path.found === "missing" ? NO_TREE : await read({ only: files });
  const { others } = tree;
  const isCopied = copiesUntracked && others.length > 0 && known?.hasFiles !== true;
  const first = isCopied
    ? bundleOf(keyOf(path.name, stack, "untracked "), await read({ except: files }), [])
    : undefined;
  // The owners differ between clones, and a new label would restart the services.
  const layout =
    known?.labels && !isCopied
      ? known.labels[LAYOUT_LABEL]
      : layoutOf(path, tree, isCopied || others.length === 0);
  const labels = { [DIRECTORY_LABEL]: path.name, ...defined({ [LAYOUT_LABEL]: layout }) };
  return {
    ...path,
    files: bundleOf(keyOf(path.name, stack), tree, files),
    volume: { name, isInGit: tracked !== undefined, labels, others, ...defined({ first }) },
  };
}

/**
 * The directories that a volume begins with. `isWhole`: the volume begins with all files. Otherwise the directories of a
 * local database would be in its way.
 */
function layoutOf({ name }: Path, tree: Tree, isWhole: boolean): string | undefined {
  const directories = tree.directories.filter(({ isSent }) => isSent || isWhole);
  if (directories.length > FILES_MAX)
    throw new InvalidParameterError(`${name} has more than ${FILES_MAX} directories. Remove some`);
  // Docker Desktop lets each user of a container write to a directory of the Mac.
  const open = process.platform === "darwin" ? 0o777 : 0;
  return layoutText(directories.map((it) => ({ ...it, mode: it.mode | open }))) || undefined;
}

function bundleOf(key: string, { entries, owner }: Tree, tracked: readonly string[] = []): Bundle {
  const known = new Set(tracked.map((path) => path.normalize()));
  const isTracked = ({ path }: PackEntry) => known.has(path.normalize());
  const privates = new Set(privateEntriesOf(entries));
  return {
    key,
    owner,
    entries: entries.map((it) =>
      it.kind === "file" && privates.has(it) && isTracked(it) ? { ...it, isTracked: true } : it,
    ),
    untracked: entries
      .filter((it) => it.kind !== "directory" && !isTracked(it))
      .map(({ path }) => path),
  };
}
