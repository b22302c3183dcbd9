/** Looks up the kernel's indexes of links with the C library in a microsecond, or else with `ip`. */
import { libc } from "../system/libc.ts";
import type { RunTool } from "../system/run.ts";
import { numberOf, objectsOf } from "../system/tool-json.ts";
import { nameOf } from "./listing.ts";

/** Indexes of those links that exist, by name. A link that is made again gets a new index. */
export async function linkIndexes(
  run: RunTool,
  names: Iterable<string>,
): Promise<ReadonlyMap<string, number>> {
  const asked = [...names];
  return askLibrary(asked) ?? (await linkIndexesByTool(run, asked));
}

/** Undefined if the library cannot be called. */
function askLibrary(names: readonly string[]): ReadonlyMap<string, number> | undefined {
  try {
    const { if_nametoindex } = libc();
    const asked = names.map((name) => [name, if_nametoindex(name)] as const);
    return new Map(asked.filter(([, index]) => index > 0));
  } catch {
    return undefined;
  }
}

/** The same with one run of `ip`, which continues after a missing link. */
export async function linkIndexesByTool(
  run: RunTool,
  names: readonly string[],
): Promise<ReadonlyMap<string, number>> {
  if (names.length === 0) return new Map();
  const input = names.map((name) => `link show dev ${name}\n`).join("");
  const { stdout } = await run("ip", ["-json", "-force", "-batch", "-"], input);
  const listed = stdout.split("\n").filter((line) => line.trim() !== "");
  const links = listed.flatMap((line) => objectsOf(JSON.parse(line), "ip link show"));
  return new Map(links.map((link) => [nameOf(link), numberOf(link, "ifindex") ?? 0]));
}
