/** Replaces the mounts of the user's own machine by what `roleOf` makes of them: configs, secrets, packs and volumes. */
import { join, posix } from "node:path";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { PAYLOAD_BYTES_MAX, type PayloadKind } from "../../shared/cluster/objects.ts";
import { encodePack, INTO_VOLUME, packSource } from "../../shared/cluster/tasks/packs.ts";
import { UNTRACKED_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { type OwnMount, pathIn, roleOf } from "./path-roles.ts";
import {
  type Bundle,
  keptPathsIn,
  type Path,
  type Place,
  type PlacesInit,
  readPlaces,
  volumeNameOf,
} from "./project-places.ts";
import type { Finding } from "./section.ts";

/** A path of the user's machine, and what it has become. */
export interface OwnPath {
  readonly name: string;
  /** The files and links that are sent. */
  readonly sent: number;
  readonly isSecret: boolean;
  /** The sent files that Git does not track. */
  readonly untracked: readonly string[];
  /** The volume that replaces the path. Absent if the path is read-only. */
  readonly volume?: {
    /** The volume's name in the cluster. */
    readonly name: string;
    /** The files in the directory that are not sent. */
    readonly others: readonly string[];
    /** Whether it lies in a Git repository. */
    readonly isInGit: boolean;
    /** The volumes of the directories above it. */
    readonly outer: readonly string[];
  };
}

export interface ProjectFiles {
  /** The project as Compose would print it with these mounts. */
  readonly project: Json;
  readonly paths: readonly OwnPath[];
  /** The parts of packs, by their paths. They have to be written before the deployment. */
  readonly parts: ReadonlyMap<string, Buffer>;
  readonly refused: readonly Finding[];
}

export interface ProjectFilesInit extends PlacesInit {
  /** The directory that gets the parts. Without it, only single files can be sent. */
  readonly directory: string | undefined;
}

export async function withProjectFiles(
  project: Json,
  mounts: readonly OwnMount[],
  init: ProjectFilesInit,
): Promise<ProjectFiles> {
  const hasVolume = (name: string) => init.volumes.has(volumeNameOf(name, init.stack));
  const roles = new Map(mounts.map((mount) => [mount, roleOf(mount, mounts, hasVolume)]));
  const kinds = new Map<Path, string>(Array.from(roles, ([mount, { kind }]) => [mount, kind]));
  const usable = mounts.filter((mount) => kinds.get(mount) !== "refused");
  const kept = await keptPathsIn(usable, init);
  const places = await readPlaces([...usable, ...kept], (it) => kinds.get(it) !== "files", init);
  const draft = new Draft(project, init);
  const refused: Finding[] = [];
  for (const [mount, role] of roles) {
    const place = places.find(({ source }) => source === mount.source);
    const path = `services.${mount.service}.volumes[${mount.target}]`;
    if (role.kind === "refused" || place === undefined) {
      refused.push({ kind: "unconverted", path, text: "reason" in role ? role.reason : "" });
    } else if (init.directory === undefined && !isSingle(place)) {
      const text = `${mount.name} has to be packed into files. Pass --content-dir, or use 'weft deploy'`;
      refused.push({ kind: "unconverted", path, text });
    } else {
      draft.replace(mount, place, places);
    }
  }
  const paths = places.map((place) => describe(place, places));
  return { project: draft.project(), parts: draft.parts, paths, refused };
}

/**
 * Whether the files travel as a config or as a secret. Anyone with access to the cluster can read a config. Git's files
 * are known to the team already.
 */
function payloadKindOf({ owner, untracked }: Bundle): PayloadKind {
  return owner === undefined && untracked.length === 0 ? "config" : "secret";
}

/** Whether the place can do without a pack. A file that fits is a config or secret of its own. */
function isSingle({ files, volume }: Place): boolean {
  const [first] = files.entries;
  if (volume !== undefined) return files.entries.length <= 1;
  const bytes = first?.kind === "file" ? first.data.length : 0;
  return bytes > 0 && bytes <= PAYLOAD_BYTES_MAX[payloadKindOf(files)];
}

/**
 * Whether a secret has to travel in a pack, so that a rollback returns it. A rollback keeps the present value of a secret,
 * but returns a pack. Only a private file outside Git is like a password.
 */
function mustReturn({ files, volume }: Place): boolean {
  const isPassword = files.owner !== undefined && files.untracked.length > 0;
  return volume === undefined && payloadKindOf(files) === "secret" && !isPassword;
}

function describe({ name, source, files, volume }: Place, all: readonly Place[]): OwnPath {
  const outer = all.flatMap((it) => (pathIn(it.source, source) && it.volume?.name) || []);
  const { untracked } = volume?.first ?? files;
  return {
    name,
    sent: files.entries.filter(({ kind }) => kind !== "directory").length,
    isSecret: payloadKindOf(files) === "secret",
    untracked,
    ...(volume && {
      volume: {
        name: volume.name,
        isInGit: volume.isInGit,
        others: volume.first ? [] : volume.others,
        outer,
      },
    }),
  };
}

/** The project while its mounts are replaced. */
class Draft {
  readonly parts = new Map<string, Buffer>();
  readonly #project: Json;
  readonly #directory: string | undefined;
  readonly #objects: Record<string, Record<string, unknown>> = {};

  constructor(project: Json, { directory }: ProjectFilesInit) {
    this.#project = project;
    this.#directory = directory;
    for (const kind of ["services", "volumes", "configs", "secrets"])
      this.#objects[kind] = { ...recordOf(project[kind]) };
  }

  project(): Json {
    return { ...this.#project, ...this.#objects };
  }

  /**
   * Replaces one mount. The service also gets the volumes of the directories in this one, unless it mounts something else
   * there.
   */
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
    const { source, files, volume } = place;
    const {
      key,
      entries: [first],
    } = files;
    if (volume !== undefined) {
      const labels = {
        ...volume.labels,
        ...(volume.first && { [UNTRACKED_LABEL]: volume.first.key }),
      };
      this.#set("volumes", key, { labels });
      // A bind mount hides the image's files.
      const options = { read_only: isReadOnly || undefined, volume: { nocopy: true } };
      this.#add(service, "volumes", { type: "volume", source: key, target, ...options });
      if (volume.first !== undefined) this.#sendPack(service, volume.first);
    }
    if (!isSingle(place) || (mustReturn(place) && this.#directory !== undefined)) {
      const at = volume === undefined ? target : `${target}${INTO_VOLUME}`;
      this.#add(service, "volumes", {
        type: "bind",
        source: packSource(key),
        target: at,
        read_only: true,
      });
      this.#sendPack(service, files);
    } else if (first?.kind === "file") {
      this.#send(service, files, { key, file: source, target, mode: first.mode });
    }
  }

  #sendPack(service: string, bundle: Bundle): void {
    const pack = encodePack(bundle.entries);
    const size = PAYLOAD_BYTES_MAX[payloadKindOf(bundle)];
    for (let number = 0; number * size < pack.length; number++) {
      const key = `${bundle.key}.${number}`;
      const file = join(this.#directory ?? "", `pack.${key}`);
      this.parts.set(file, pack.subarray(number * size, (number + 1) * size));
      const target = `${packSource(bundle.key)}/${number}`;
      this.#send(service, bundle, { key, file, target, mode: 0o444 });
    }
  }

  /**
   * Sends the files of a place. A private file belongs to the service's user if that is a number, and otherwise keeps its
   * owner as in Compose.
   */
  #send(
    service: string,
    bundle: Bundle,
    { key, file, target, mode }: { key: string; file: string; target: string; mode: number },
  ): void {
    const list = `${payloadKindOf(bundle)}s`;
    if (this.#list(service, list).some((it) => it["target"] === target)) return;
    const { owner } = bundle;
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
