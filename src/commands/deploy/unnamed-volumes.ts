/** Gives names to the volumes that have none, so that they keep their files across deploys as in Compose. Pure. */

import { hash } from "node:crypto";
import { posix } from "node:path";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { UNNAMED_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { isTemporaryPath } from "../../shared/cluster/volumes/temporary-paths.ts";
import { mountsIn, withMounts } from "./written-services.ts";

const NAMESPACE_LABEL = "com.docker.stack.namespace";
const HASH_LENGTH = 6;
const READABLE_LENGTH_MAX = 40;
export const SLOT = "{{.Task.Slot}}";

/**
 * The spec with names for its volumes. Each replica gets its own volume for a mount without a source, and for each
 * `VOLUME` of its image that has no mount. A mount of a directory above that path does not replace it. A temporary path
 * keeps its anonymous volume.
 */
export function withNamedVolumes(spec: Json, imageVolumes: readonly string[]): Json {
  const mounts = mountsIn(spec);
  const mounted = new Set(mounts.map(({ Target }) => absolute(stringOf(Target) ?? "")));
  const ofImage = [...new Set(imageVolumes.map(absolute))].filter(
    (path) => !mounted.has(path) && !isTemporaryPath(path),
  );
  const all = [
    ...mounts,
    ...ofImage.toSorted().map((Target): Json => ({ Type: "volume", Target })),
  ];
  const isUnnamed = ({ Type, Source, Target }: Json) =>
    Type === "volume" && !Source && !isTemporaryPath(stringOf(Target) ?? "");
  if (!all.some(isUnnamed)) return spec;
  return withMounts(
    spec,
    all.map((mount) => (isUnnamed(mount) ? named(spec, mount) : mount)),
  );
}

/** The path in the container, if `withNamedVolumes` has named this mount. */
export function unnamedPathOf({ VolumeOptions }: Json): string | undefined {
  return stringOf(recordOf(recordOf(VolumeOptions)["Labels"])[UNNAMED_LABEL]);
}

/** The mount with a name such as "shop_db-data-3fa2c1-{{.Task.Slot}}". */
function named(spec: Json, mount: Json): Json {
  const path = absolute(stringOf(mount["Target"]) ?? "");
  const readable = posix.basename(path).replaceAll(/[^\w.-]/g, "-");
  const mode = recordOf(spec["Mode"]);
  // A global service has one task on each node, and the slots of a job's runs differ.
  const hasSlots = Object.keys(mode).every((key) => key === "Replicated");
  const Source = [
    stringOf(spec["Name"]),
    readable.slice(0, READABLE_LENGTH_MAX),
    hash("sha256", path).slice(0, HASH_LENGTH),
    ...(hasSlots ? [SLOT] : []),
  ].join("-");
  const options = recordOf(mount["VolumeOptions"]);
  const stack = recordOf(spec["Labels"])[NAMESPACE_LABEL];
  const Labels = { [NAMESPACE_LABEL]: stack, [UNNAMED_LABEL]: path };
  return { ...mount, Source, VolumeOptions: { ...options, Labels } };
}

function absolute(path: string): string {
  return posix.resolve("/", path);
}
