/**
 * Bind mounts of the user's own machine, such as `./init.sql`. No node has these paths, so a read-only file becomes a
 * config, and the others are listed. Pure.
 */
import { hash } from "node:crypto";
import { basename } from "node:path";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { PAYLOAD_BYTES_MAX } from "../../shared/cluster/objects.ts";
import type { Finding } from "./section.ts";

export interface OwnMount {
  /** The service's key. */
  readonly service: string;
  readonly target: string;
  /** The source as the file has it. It is the same in each clone of the project. */
  readonly typed: string;
  readonly source: string;
  readonly found:
    | { readonly kind: "file"; readonly bytes: number; readonly isExecutable: boolean }
    | { readonly kind: "directory" | "other" | "missing" };
}

const NAME_LENGTH_MAX = 64;
const HASH_LENGTH = 6;
const OF_SERVERS = "write an absolute path of the servers";

/** Returns the project, as Compose would print it with these configs, and the mounts that cannot become one. */
export function withProjectFiles(
  project: Json,
  mounts: readonly OwnMount[],
  stack: string,
): {
  readonly project: Json;
  readonly notes: readonly Finding[];
  readonly refused: readonly Finding[];
} {
  const services = { ...recordOf(project["services"]) };
  const configs = { ...recordOf(project["configs"]) };
  const [notes, refused]: [Finding[], Finding[]] = [[], []];
  for (const mount of mounts) {
    const { target, source, found } = mount;
    const service = recordOf(services[mount.service]);
    const volumes = listOf(service["volumes"]).map(recordOf);
    const entry = volumes.find((volume) => volume["target"] === target);
    const path = `services.${mount.service}.volumes[${target}]`;
    const obstacle = obstacleOf(mount, entry?.["read_only"] === true);
    if (obstacle !== undefined) {
      refused.push({ kind: "unconverted", path, text: obstacle });
      continue;
    }
    const key = keyOf(mount.typed, stack);
    // The file's owner does not exist in the container, so every user may read it there.
    const mode = found.kind === "file" && found.isExecutable ? 0o555 : 0o444;
    configs[key] = { file: source };
    services[mount.service] = {
      ...service,
      volumes: volumes.filter((volume) => volume !== entry),
      configs: [...listOf(service["configs"]), { source: key, target, mode }],
    };
    const text =
      "The file becomes a config, which 'docker config inspect' shows. Use a secret for a key";
    notes.push({ kind: "note", path, text });
  }
  return { project: { ...project, services, configs }, notes, refused };
}

/** The bind mounts of a project that Compose has printed. */
export function bindMountsOf(
  project: Json,
): readonly Pick<OwnMount, "service" | "target" | "source">[] {
  return Object.entries(recordOf(project["services"])).flatMap(([service, definition]) =>
    listOf(recordOf(definition)["volumes"])
      .map(recordOf)
      .filter(({ type }) => type === "bind")
      .map(({ source, target }) => ({
        service,
        source: stringOf(source) ?? "",
        target: stringOf(target) ?? "",
      })),
  );
}

function obstacleOf({ typed, found }: OwnMount, isReadOnly: boolean): string | undefined {
  switch (found.kind) {
    case "missing":
      return `${typed} does not exist on this machine. Use a named volume for data, or ${OF_SERVERS}`;
    case "directory":
      return `${typed} is a directory of this machine, which the nodes lack. Use a named volume for data, COPY files into the image, mount single files with :ro, or ${OF_SERVERS}`;
    case "other":
      return `${typed} is no regular file, so the nodes cannot get it. Remove the mount, or ${OF_SERVERS}`;
    case "file":
      if (!isReadOnly)
        return `${typed} is a file of this machine, and the nodes can get only a read-only copy. Add :ro, use a named volume, or ${OF_SERVERS}`;
      if (found.bytes === 0)
        return `${typed} is empty, which a config cannot be. Add an empty line to it, or remove the mount`;
      if (found.bytes > PAYLOAD_BYTES_MAX.config)
        return `${typed} has ${found.bytes} bytes, and a config has ${PAYLOAD_BYTES_MAX.config} at most. COPY it into the image, or ${OF_SERVERS}`;
      return undefined;
  }
}

/** As "init.sql-3fa2c1". The hash keeps files of one name apart, and from the project's own configs. */
function keyOf(typed: string, stack: string): string {
  const room = Math.max(0, NAME_LENGTH_MAX - `${stack}_-`.length - HASH_LENGTH);
  const name = basename(typed)
    .replaceAll(/[^\w.-]/g, "-")
    .slice(0, room);
  return `${name}-${hash("sha256", typed).slice(0, HASH_LENGTH)}`;
}
