/** The marks that `weft deploy` puts on services and mounts, so that they keep the meaning that Compose gives them. Pure. */

import { posix } from "node:path";
import type { Labels, Mount, ServiceSpec } from "../objects.ts";
import { isTemporaryPath } from "./temporary-paths.ts";

/** Label of a service that was converted from a Compose file, with its key in that file. */
export const COMPOSE_SERVICE_LABEL = "com.docker.compose.service";

/** Label of a volume that replaces a writable directory of the project, with that directory's path. */
export const DIRECTORY_LABEL = "weft.project.directory";

/** Label of such a volume, with the directories that it begins with. */
export const LAYOUT_LABEL = "weft.project.layout";

/** Label of such a volume, with the key of the pack that it begins with. No mount names that pack. */
export const UNTRACKED_LABEL = "weft.project.untracked";

/** Label of a volume that replaces an image's `VOLUME`, with the digest of the image's files at that path. */
export const IMAGE_FILES_LABEL = "weft.project.image";

/** Label of a volume that replaces one without a name, with its path in the container. */
export const UNNAMED_LABEL = "weft.project.unnamed";

export function isComposeService(labels: Labels): boolean {
  return labels[COMPOSE_SERVICE_LABEL] !== undefined;
}

export function replacesDirectory({ volumeOptions }: Mount): boolean {
  return volumeOptions?.labels?.[DIRECTORY_LABEL] !== undefined;
}

/** Directories by their relative paths. Each precedes its content. */
export type Layout = readonly {
  readonly path: string;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}[];

/**
 * The layout as a label's text, as "755:1000:1000:. 700:1000:1000:logs". The paths are escaped, so none looks like a
 * template.
 */
export function layoutText(layout: Layout): string {
  return layout
    .map(({ path, mode, uid, gid }) => `${mode.toString(8)}:${uid}:${gid}:${encodeURI(path)}`)
    .join(" ");
}

/**
 * The directories that the volume begins with. Undefined if the project lacked the directory. No path leads out of the
 * volume.
 */
export function layoutOf({ volumeOptions }: Mount): Layout | undefined {
  return volumeOptions?.labels?.[LAYOUT_LABEL]?.split(" ").flatMap((entry) => {
    const [, mode = "", uid, gid, escaped] = /^([0-7]{1,3}):(\d+):(\d+):(.+)$/.exec(entry) ?? [];
    if (escaped === undefined) return [];
    const path = posix.resolve("/", decodeURI(escaped)).slice(1) || ".";
    return { path, mode: Number.parseInt(mode, 8), uid: Number(uid), gid: Number(gid) };
  });
}

export function replacesUnnamed({ volumeOptions }: Mount): boolean {
  return volumeOptions?.labels?.[UNNAMED_LABEL] !== undefined;
}

/** The spec with each of these mounts that replaces an unnamed volume, unless the spec has another source for its path. */
export function withUnnamedVolumes(spec: ServiceSpec, others: readonly Mount[]): ServiceSpec {
  if (!others.some(replacesUnnamed)) return spec;
  const { containerSpec } = spec.taskTemplate;
  const pathOf = ({ target }: Mount) => posix.resolve("/", target);
  const byPath = new Map((containerSpec.mounts ?? []).map((mount) => [pathOf(mount), mount]));
  for (const mount of others.filter(replacesUnnamed)) {
    const { type = "volume", source } = byPath.get(pathOf(mount)) ?? {};
    if (type === "volume" && source === undefined && !isTemporaryPath(mount.target))
      byPath.set(pathOf(mount), mount);
  }
  const mounts = [...byPath.values()];
  return {
    ...spec,
    taskTemplate: { ...spec.taskTemplate, containerSpec: { ...containerSpec, mounts } },
  };
}

/** The read-only sources that a Compose service creates if no node has them. Written ones are placed as volumes are. */
export function soughtPathsOf(labels: Labels, mounts: readonly Mount[] = []): readonly string[] {
  if (!isComposeService(labels)) return [];
  return mounts.flatMap(({ source = "", readOnly, bindOptions }) =>
    readOnly && bindOptions?.createMountpoint && !source.includes("{{") ? source : [],
  );
}
