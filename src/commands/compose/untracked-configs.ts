/**
 * Replaces each config whose file Git does not track by a read-only mount, which is what Compose makes of it. The file then
 * becomes a secret, so `docker config inspect` does not show it.
 */
import { posix, relative } from "node:path";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { examine } from "./own-paths.ts";
import type { OwnMount } from "./path-roles.ts";

/** Replaces the untracked configs. `directory` is the project's. */
export async function withoutUntrackedConfigs(
  project: Json,
  directory: string,
): Promise<{ readonly project: Json; readonly mounts: readonly OwnMount[] }> {
  const configs = Object.entries(recordOf(project["configs"]));
  const files = new Map<unknown, string>();
  for (const [key, config] of configs) {
    const { file, template_driver } = recordOf(config);
    // Only a config can be a template.
    const path = template_driver === undefined ? stringOf(file) : undefined;
    if (path !== undefined && (await examine(path)) === "untracked file") files.set(key, path);
  }
  if (files.size === 0) return { project, mounts: [] };
  const mounts: OwnMount[] = [];
  const services = Object.entries(recordOf(project["services"])).map(([service, definition]) => {
    const references = listOf(recordOf(definition)["configs"]).map(recordOf);
    for (const { source: key, target = key } of references) {
      const source = files.get(key);
      if (source === undefined) continue;
      const name = relative(directory, source).replace(/^(?!\.\.\/)/, "./");
      const at = posix.resolve("/", String(target));
      mounts.push({ service, name, source, target: at, isReadOnly: true, found: "untracked file" });
    }
    const kept = references.filter(({ source }) => !files.has(source));
    return [service, { ...recordOf(definition), configs: kept }];
  });
  const kept = Object.fromEntries(configs.filter(([key]) => !files.has(key)));
  return { project: { ...project, configs: kept, services: Object.fromEntries(services) }, mounts };
}
