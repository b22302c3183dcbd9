/** Decides where a deploy keeps the stack's data, and describes each choice. Pure. */

import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import { INTO_VOLUME } from "../../shared/cluster/tasks/packs.ts";
import { UNTRACKED_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { choiceText, othersText } from "../compose/path-text.ts";
import type { OwnPath } from "../compose/project-files.ts";
import type { KnownVolume } from "../compose/project-places.ts";
import { withFixedHostname } from "./fixed-hostnames.ts";
import { SLOT, unnamedPathOf, withNamedVolumes } from "./unnamed-volumes.ts";
import { imageIn, mountsIn, withMounts } from "./written-services.ts";

/** The paths that a project mounts. */
export interface ProjectPaths {
  readonly own: readonly OwnPath[];
  /** The absolute paths that Compose would create. */
  readonly created: readonly string[];
}

export interface ClusterData {
  /** The specs that the stack's services have. */
  readonly stored: readonly Json[];
  /** The local volumes of all nodes and those that the services mount, by name. */
  readonly volumes: ReadonlyMap<string, KnownVolume>;
  /** The paths of `VOLUME`, by image. It lacks an image that the manager does not have. */
  readonly imageVolumes: ReadonlyMap<string, readonly string[]>;
  /** The paths of `VOLUME` that tasks have found without a mount, by the service's name. */
  readonly anonymous: ReadonlyMap<string, readonly string[]>;
}

export interface DataPlan {
  readonly services: readonly Json[];
  /** One line for each choice. */
  readonly lines: readonly string[];
}

export function planData(
  written: readonly Json[],
  paths: ProjectPaths,
  cluster: ClusterData,
): DataPlan {
  const isNew = (name: string) =>
    ![name, name.replace(SLOT, "1")].some((it) => cluster.volumes.has(it));
  const refusals = paths.own.flatMap((path) => refusalOf(path, isNew, cluster) ?? []);
  if (refusals.length > 0) throw new InvalidParameterError(refusals.join("\n"));
  const services = written.map((spec) =>
    withFixedHostname(
      withCreatedPaths(withNamedVolumes(spec, imageVolumesOf(spec, cluster)), paths),
      cluster.stored.find((each) => nameOf(each) === nameOf(spec)),
    ),
  );
  const sorted = services.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)));
  const ofPaths = new Set(paths.own.map(({ volume }) => volume?.name));
  const named = sorted.flatMap(mountsIn).flatMap(plainVolumeOf);
  const lines = [
    ...paths.own.map(
      (path) => `${path.name}: ${choiceText(path, path.volume && isNew(path.volume.name))}`,
    ),
    ...paths.created.map((path) => `${path}: a path of the servers, created if no node has it`),
    ...sorted.flatMap((spec) => unnamedLines(spec, isNew, cluster)),
    ...[...new Set(named)]
      .filter((name) => isNew(name) && !ofPaths.has(name))
      .map((name) => `${name}: a new, empty volume`),
  ];
  return { services, lines: lines.map((line) => plainText(`  ${line}`)) };
}

function nameOf({ Name }: Json): string {
  return stringOf(Name) ?? "";
}

/** The paths of the `VOLUME` of the service's image. Without the image, the service keeps the volumes that it has. */
function imageVolumesOf(
  spec: Json,
  { imageVolumes, anonymous, stored }: ClusterData,
): readonly string[] {
  const before = stored.find((each) => nameOf(each) === nameOf(spec)) ?? {};
  const named = mountsIn(before).flatMap((it) => unnamedPathOf(it) ?? []);
  return imageVolumes.get(imageIn(spec)) ?? [...named, ...(anonymous.get(nameOf(spec)) ?? [])];
}

function withCreatedPaths(spec: Json, { created }: ProjectPaths): Json {
  const isCreated = ({ Type, Source }: Json) => Type === "bind" && created.includes(String(Source));
  if (!mountsIn(spec).some(isCreated)) return spec;
  const creating = (mount: Json) => ({
    ...mount,
    BindOptions: { ...recordOf(mount["BindOptions"]), CreateMountpoint: true },
  });
  return withMounts(
    spec,
    mountsIn(spec).map((mount) => (isCreated(mount) ? creating(mount) : mount)),
  );
}

/** The name of a volume that a node would create without files. */
function plainVolumeOf(mount: Json): readonly string[] {
  const source = stringOf(mount["Source"]) ?? "";
  const { Name = "local", Options } = recordOf(recordOf(mount["VolumeOptions"])["DriverConfig"]);
  const isPlain =
    mount["Type"] === "volume" && Name === "local" && !("device" in recordOf(Options));
  const isKnown = unnamedPathOf(mount) === undefined && !source.replace(SLOT, "").includes("{{");
  return isPlain && isKnown ? [source] : [];
}

function unnamedLines(
  spec: Json,
  isNew: (volume: string) => boolean,
  { stored }: ClusterData,
): readonly string[] {
  const runs = stored.some((each) => nameOf(each) === nameOf(spec));
  return mountsIn(spec).flatMap((mount) => {
    const [path, source] = [unnamedPathOf(mount), String(mount["Source"])];
    if (path === undefined) return [];
    const start = runs ? ", new, with the present task's files if it has any" : ", new and empty";
    const volume = `the volume ${source.replace(SLOT, "REPLICA")}${isNew(source) ? start : ""}`;
    return `${path} of ${nameOf(spec)}: ${volume}. With stored files, the task stays on its node and stops first in updates. For temporary files, mount a tmpfs`;
  });
}

/** The refusal of a deploy that would put an empty volume in the place of data, or take the project's files from a service. */
function refusalOf(
  { name, volume }: OwnPath,
  isNew: (volume: string) => boolean,
  { stored, volumes }: ClusterData,
): string | undefined {
  if (volume === undefined) return undefined;
  const known = volumes.get(volume.name);
  // No task has started since the deploy with --copy-untracked.
  const awaitsCopy = known?.hasFiles === false && known.labels?.[UNTRACKED_LABEL] !== undefined;
  if (awaitsCopy && volume.others.length > 0)
    return `${name} has not got its untracked files yet. Pass --copy-untracked again`;
  if (known !== undefined) {
    return volume.isInGit || !stored.some((spec) => hasTrackedFiles(spec, volume.name))
      ? undefined
      : `${name} is in no Git repository here, so the services would lose its tracked files. Deploy from a clone`;
  }
  const empty = `  to start with an empty volume: ${command("docker", "volume", "create", volume.name)}`;
  const outer = volume.outer.find((each) => !isNew(each));
  if (outer !== undefined) {
    return [
      `${name} would become a new volume, and hide its present files in the volume ${outer}.`,
      "  to keep them: mount only the directory above it",
      empty,
    ].join("\n");
  }
  if (volume.others.length === 0) return undefined;
  return [
    plainText(`${othersText(name, volume.others)}. They may be data of this machine.`),
    "  to copy them into the new volume, once: add --copy-untracked",
    "  to use a server's data where it lies: write its absolute path",
    "  to send them as files of the project: add :ro, or run 'git add'",
    empty,
  ].join("\n");
}

function hasTrackedFiles(spec: Json, volume: string): boolean {
  const mounts = mountsIn(spec);
  const targets = new Set(mounts.map(({ Target }) => Target));
  return mounts.some(
    ({ Source, Target }) => Source === volume && targets.has(`${String(Target)}${INTO_VOLUME}`),
  );
}
