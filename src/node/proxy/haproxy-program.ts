/** Finds the host's HAProxy. */
import { statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { SystemError } from "../../base/errors.ts";
import { runProgram } from "../../base/process/program.ts";

/** Earlier versions cannot add servers at run time, and have no rules in `defaults`. */
export const HAPROXY_OLDEST = "2.6";
const VERSION_DEADLINE_MS = 20_000;

export interface HAProxyProgram {
  readonly kind: "found";
  readonly path: string;
  readonly version: string;
  /** Changes when a package replaces the file. */
  readonly changedAtMs: number;
}

export type FoundHAProxy =
  | HAProxyProgram
  | { readonly kind: "missing" }
  | { readonly kind: "too-old"; readonly version: string };

export interface HAProxySearch {
  /** The PATH when absent. `bin/weft` adds /usr/sbin to it. */
  readonly directories?: readonly string[] | undefined;
  /** An earlier result. The program is not run again if its file is unchanged. */
  readonly known?: HAProxyProgram | undefined;
}

export async function findHAProxy(search: HAProxySearch = {}): Promise<FoundHAProxy> {
  const { known, directories = (process.env["PATH"] ?? "").split(delimiter) } = search;
  for (const directory of directories.filter((path) => path.startsWith("/"))) {
    const path = join(directory, "haproxy");
    const file = statSync(path, { throwIfNoEntry: false });
    if (file?.isFile() !== true) continue;
    if (known?.path === path && known.changedAtMs === file.mtimeMs) return known;
    const version = await versionOf(path);
    if (version.localeCompare(HAPROXY_OLDEST, "en", { numeric: true }) < 0) {
      return { kind: "too-old", version };
    }
    return { kind: "found", path, version, changedAtMs: file.mtimeMs };
  }
  return { kind: "missing" };
}

async function versionOf(path: string): Promise<string> {
  const { stdout } = await runProgram(path, ["-v"], { deadlineMs: VERSION_DEADLINE_MS });
  const version = /^HA-?Proxy version (\d+\.\d+(?:\.\d+)?)/.exec(stdout)?.[1];
  if (version === undefined) throw new SystemError(`${path} -v does not print HAProxy's version`);
  return version;
}
