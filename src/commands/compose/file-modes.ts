/** Keeps a script executable that a service gets as a config or secret. Compose mounts the file itself, with its mode. */
import { statSync } from "node:fs";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";

const EXECUTABLE = 0o555;

export function withFileModes(project: Json): Json {
  const withModes = (service: Json, list: string): Json => {
    if (!(list in service)) return service;
    const references = listOf(service[list])
      .map(recordOf)
      .map((reference) => {
        const { file } = recordOf(recordOf(project[list])[String(reference["source"])]);
        const mode = statSync(stringOf(file) ?? "", { throwIfNoEntry: false })?.mode ?? 0;
        return mode & 0o100 ? { mode: EXECUTABLE, ...reference } : reference;
      });
    return { ...service, [list]: references };
  };
  const services = Object.entries(recordOf(project["services"])).map(([key, service]) => [
    key,
    ["configs", "secrets"].reduce(withModes, recordOf(service)),
  ]);
  return { ...project, services: Object.fromEntries(services) };
}
