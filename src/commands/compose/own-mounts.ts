/** Finds the mounts of the user's own machine in a project that Compose has printed. */
import { resolve } from "node:path";
import { isRecord, type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { SYSTEM_PATH } from "./mounts.ts";
import { examine } from "./own-paths.ts";
import type { OwnMount } from "./path-roles.ts";

/** The second reading of a `PathProbe`. */
export interface Probed {
  readonly project: Json;
  readonly nameOf: (path: string) => string | undefined;
}

/** The project's bind mounts, and the mounts of volumes that bind a directory. */
export function hostMountsOf(project: Json): readonly Omit<OwnMount, "name" | "found">[] {
  return Object.entries(recordOf(project["services"])).flatMap(([service, definition]) =>
    listOf(recordOf(definition)["volumes"])
      .map(recordOf)
      .flatMap(({ type, source, target, read_only, bind }) => {
        const volume = recordOf(project["volumes"])[stringOf(source) ?? ""];
        const path = type === "bind" ? stringOf(source) : deviceOf(volume);
        if (path === undefined) return [];
        return {
          service,
          source: path,
          target: stringOf(target) ?? "",
          isReadOnly: read_only === true,
          mustExist: recordOf(bind)["create_host_path"] === false,
        };
      }),
  );
}

/** Gives each mount's `bind` an explicit `create_host_path`. Compose leaves out its default, and prints `bind` for the short form too. */
export function withExplicitCreation(project: Json, byDefault: boolean): Json {
  const explicit = (mount: Json) =>
    mount["type"] === "bind" && isRecord(mount["bind"])
      ? { ...mount, bind: { create_host_path: byDefault, ...mount["bind"] } }
      : mount;
  const services = Object.entries(recordOf(project["services"])).map(([key, service]) => {
    const { volumes } = recordOf(service);
    return [
      key,
      volumes
        ? { ...recordOf(service), volumes: listOf(volumes).map(recordOf).map(explicit) }
        : service,
    ];
  });
  return { ...project, services: Object.fromEntries(services) };
}

/** The absolute sources that Compose would create. */
export function createdPathsOf(project: Json): readonly string[] {
  const paths = Object.values(recordOf(project["services"]))
    .flatMap((service) => listOf(recordOf(service)["volumes"]).map(recordOf))
    .filter(({ type, bind }) => type === "bind" && recordOf(bind)["create_host_path"] === true)
    .map(({ source }) => stringOf(source) ?? "");
  return [...new Set(paths)].filter((path) => !SYSTEM_PATH.test(path)).toSorted();
}

function deviceOf(volume: unknown): string | undefined {
  const { o, device } = recordOf(recordOf(volume)["driver_opts"]);
  return /(^|,)r?bind(,|$)/.test(stringOf(o) ?? "") ? stringOf(device) : undefined;
}

export async function ownMountsOf(project: Json, probed: Probed): Promise<readonly OwnMount[]> {
  const again = hostMountsOf(probed.project);
  const mounts: OwnMount[] = [];
  // Both readings have the same order. A target may differ, as in `$PWD:$PWD`.
  for (const [at, mount] of hostMountsOf(project).entries()) {
    const name = probed.nameOf(again[at]?.source ?? "/");
    const source = resolve(mount.source);
    if (name !== undefined) mounts.push({ ...mount, name, source, found: await examine(source) });
  }
  return mounts;
}
