/** Replaces the mounts of the user's own machine by what `roleOf` makes of them: configs, secrets, packs and volumes. */
import { hash } from "node:crypto";
import { join, posix } from "node:path";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { PAYLOAD_BYTES_MAX, type PayloadKind } from "../../shared/cluster/objects.ts";
import { encodePack, OVER_VOLUME, packSource } from "../../shared/cluster/tasks/packs.ts";
import { DIRECTORY_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { type Tree, TreeReader, trackedIn } from "./own-paths.ts";
import { type OwnMount, pathIn, roleOf } from "./path-roles.ts";
import type { Finding } from "./section.ts";

/** A path of the user's machine, and what it has become. */
export interface OwnPath {
  readonly name: string;
  /** The files and links that are sent. */
  readonly sent: number;
  readonly isSecret: boolean;
  /** Absent if the path is read-only. */
  readonly volume?: {
    /** In the cluster. */
    readonly name: string;
    /** The files in the directory that are never sent. */
    readonly others: readonly string[];
    /** Whether it lies in a Git repository. */
    readonly isInGit: boolean;
    /** The volumes of the directories above it. */
    readonly outer: readonly string[];
  };
}

export interface ProjectFiles {
  /** As Compose would print it with these mounts. */
  readonly project: Json;
  readonly paths: readonly OwnPath[];
  /** The parts of packs, by their paths. They have to be written before the deployment. */
  readonly parts: ReadonlyMap<string, Buffer>;
  readonly refused: readonly Finding[];
}

export interface ProjectFilesInit {
  readonly stack: string;
  /** Gets the parts. Without it, only single files can be sent. */
  readonly directory: string | undefined;
}

const NAME_LENGTH_MAX = 64;
const HASH_LENGTH = 6;
/** As ".20". */
const PART_SUFFIX_LENGTH = 3;

export async function withProjectFiles(
  project: Json,
  mounts: readonly OwnMount[],
  init: ProjectFilesInit,
): Promise<ProjectFiles> {
  const roles = new Map(mounts.map((mount) => [mount, roleOf(mount, mounts)]));
  const usable = mounts.filter((mount) => roles.get(mount)?.kind !== "refused");
  const places = await readPlaces(usable, (mount) => roles.get(mount)?.kind === "volume", init);
  const draft = new Draft(project, init);
  const refused: Finding[] = [];
  for (const [mount, role] of roles) {
    const place = places.find(({ source }) => source === mount.source);
    const path = `services.${mount.service}.volumes[${mount.target}]`;
    if (role.kind === "refused" || place === undefined) {
      refused.push({ kind: "unconverted", path, text: "reason" in role ? role.reason : "" });
    } else if (init.directory === undefined && needsPack(place)) {
      const text = `${mount.name} has to be packed into files. Pass --content-dir, or use 'weft deploy'`;
      refused.push({ kind: "unconverted", path, text });
    } else {
      draft.replace(mount, place, places);
    }
  }
  const paths = places.map((place) => describe(place, places));
  return { project: draft.project(), parts: draft.parts, paths, refused };
}

/** One for each source. */
interface Place extends Pick<OwnMount, "name" | "source"> {
  readonly key: string;
  readonly tree: Tree;
  readonly volume: { readonly name: string; readonly isInGit: boolean } | undefined;
}

async function readPlaces(
  mounts: readonly OwnMount[],
  isVolume: (mount: OwnMount) => boolean,
  { stack }: ProjectFilesInit,
): Promise<readonly Place[]> {
  const reader = new TreeReader();
  const places: Place[] = [];
  // A path can have two names, as with `~`. The same one must count at each deploy.
  for (const mount of mounts.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const { name, source, found } = mount;
    if (places.some((place) => place.source === source)) continue;
    const skipped = mounts.filter(isVolume).flatMap((other) => pathIn(source, other.source) || []);
    const ofGit = isVolume(mount) ? await trackedIn(source) : undefined;
    const tracked = isVolume(mount) ? (ofGit ?? []) : undefined;
    const tree =
      found === "missing"
        ? { entries: [], owner: undefined, others: [] }
        : await reader.read(source, { name, tracked, skipped });
    const key = keyOf(name, stack);
    const volume = { name: `${stack}_${key}`, isInGit: ofGit !== undefined };
    places.push({ name, source, key, tree, volume: isVolume(mount) ? volume : undefined });
  }
  return places;
}

/** As "init.sql-3fa2c1". The hash keeps paths of one name apart, and from the project's own objects. */
function keyOf(path: string, stack: string): string {
  const room = NAME_LENGTH_MAX - `${stack}_-`.length - HASH_LENGTH - PART_SUFFIX_LENGTH;
  const name = posix.basename(path).replaceAll(/[^\w.-]/g, "-");
  const readable = (/^[.-]*$/.test(name) ? "project" : name).slice(0, Math.max(0, room));
  return `${readable}-${hash("sha256", path).slice(0, HASH_LENGTH)}`;
}

function payloadKindOf({ tree }: Place): PayloadKind {
  return tree.owner === undefined ? "config" : "secret";
}

/** A file that fits is a config or secret of its own. A volume without files of the release needs neither. */
function needsPack(place: Place): boolean {
  const { entries } = place.tree;
  const [first] = entries;
  if (place.volume !== undefined) return entries.length > 1;
  const bytes = first?.kind === "file" ? first.data.length : 0;
  return bytes === 0 || bytes > PAYLOAD_BYTES_MAX[payloadKindOf(place)];
}

function describe(place: Place, all: readonly Place[]): OwnPath {
  const { name, source, tree, volume } = place;
  const outer = all.flatMap((it) => (pathIn(it.source, source) && it.volume?.name) || []);
  return {
    name,
    sent: tree.entries.filter(({ kind }) => kind !== "directory").length,
    isSecret: payloadKindOf(place) === "secret",
    ...(volume && { volume: { ...volume, others: tree.others, outer } }),
  };
}

/** The project while its mounts are replaced. */
class Draft {
  readonly parts = new Map<string, Buffer>();
  readonly #project: Json;
  readonly #directory: string;
  readonly #objects: Record<string, Record<string, unknown>> = {};

  constructor(project: Json, { directory = "" }: ProjectFilesInit) {
    this.#project = project;
    this.#directory = directory;
    for (const kind of ["services", "volumes", "configs", "secrets"])
      this.#objects[kind] = { ...recordOf(project[kind]) };
  }

  project(): Json {
    return { ...this.#project, ...this.#objects };
  }

  /** The service also gets the volumes of the directories in this one, unless it mounts something else there. */
  replace(mount: OwnMount, place: Place, all: readonly Place[]): void {
    const { service, target } = mount;
    const others = this.#list(service, "volumes").filter((it) => it["target"] !== target);
    this.#set("services", service, { ...this.#service(service), volumes: others });
    this.#mount(mount, place);
    const taken = others.map((it) => posix.resolve("/", stringOf(it["target"]) ?? ""));
    for (const inner of all) {
      const path = inner.volume && pathIn(place.source, inner.source);
      if (!path) continue;
      const innerTarget = posix.resolve("/", target, path);
      const isHidden = (other: string) =>
        pathIn(target, other) && pathIn(other, innerTarget) !== undefined;
      if (!taken.some(isHidden)) this.#mount({ ...mount, target: innerTarget }, inner);
    }
  }

  #mount({ service, target, isReadOnly }: OwnMount, place: Place): void {
    const { key, name, source, tree, volume } = place;
    if (volume !== undefined) {
      this.#set("volumes", key, { labels: { [DIRECTORY_LABEL]: name } });
      // A bind mount hides the image's files.
      const options = { read_only: isReadOnly || undefined, volume: { nocopy: true } };
      this.#add(service, "volumes", { type: "volume", source: key, target, ...options });
    }
    const [first] = tree.entries;
    if (needsPack(place)) {
      const at = volume === undefined ? target : `${target}${OVER_VOLUME}`;
      this.#add(service, "volumes", {
        type: "bind",
        source: packSource(key),
        target: at,
        read_only: true,
      });
      this.#sendPack(service, place);
    } else if (first?.kind === "file") {
      this.#send(service, place, { key, file: source, target, mode: first.mode });
    }
  }

  #sendPack(service: string, place: Place): void {
    const pack = encodePack(place.tree.entries);
    const size = PAYLOAD_BYTES_MAX[payloadKindOf(place)];
    for (let number = 0; number * size < pack.length; number++) {
      const key = `${place.key}.${number}`;
      const file = join(this.#directory, `pack.${key}`);
      this.parts.set(file, pack.subarray(number * size, (number + 1) * size));
      const target = `${packSource(place.key)}/${number}`;
      this.#send(service, place, { key, file, target, mode: 0o444 });
    }
  }

  /** A private file belongs to the service's user if that is a number, and otherwise keeps its owner as in Compose. */
  #send(
    service: string,
    place: Place,
    { key, file, target, mode }: { key: string; file: string; target: string; mode: number },
  ): void {
    const list = `${payloadKindOf(place)}s`;
    if (this.#list(service, list).some((it) => it["target"] === target)) return;
    const { owner } = place.tree;
    const user = /^(\d+)(?::(\d+))?/.exec(stringOf(this.#service(service)["user"]) ?? "");
    const ids = owner && { uid: `${user?.[1] ?? owner.uid}`, gid: `${user?.[2] ?? owner.gid}` };
    this.#set(list, key, { file });
    this.#add(service, list, { source: key, target, mode, ...ids });
  }

  #service(key: string): Json {
    return recordOf(this.#objects["services"]?.[key]);
  }

  #list(service: string, list: string): readonly Json[] {
    return listOf(this.#service(service)[list]).map(recordOf);
  }

  #add(service: string, list: string, entry: Json): void {
    const entries = [...this.#list(service, list), entry];
    this.#set("services", service, { ...this.#service(service), [list]: entries });
  }

  #set(kind: string, key: string, value: Json): void {
    this.#objects[kind] = { ...this.#objects[kind], [key]: value };
  }
}
