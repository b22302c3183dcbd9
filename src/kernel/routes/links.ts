/** Checks which links exist, without a process. Called before every change. */

import { existsSync, readFileSync } from "node:fs";
import { libc } from "../system/libc.ts";

/** Depends on the reader's network namespace. /sys/class/net belongs to the namespace of its mount. */
const DEVICES = "/proc/net/dev";
const HEADING_LINES = 2;

export function linkNames(): ReadonlySet<string> {
  const lines = readFileSync(DEVICES, "utf8").split("\n").slice(HEADING_LINES);
  return new Set(
    lines.map((line) => line.split(":")[0]?.trim() ?? "").filter((name) => name !== ""),
  );
}

/** With more names than this, reading the list of all links is faster than single checks. */
const SINGLE_CHECKS_MAX = 200;

/** Contains those of the named links that exist, and perhaps others. */
export function linksThere(names: readonly string[]): ReadonlySet<string> {
  return names.length > SINGLE_CHECKS_MAX ? linkNames() : new Set(names.filter(isLink));
}

/** Every link has IPv4 settings here. Depends on the reader's network namespace too. */
const SETTINGS = "/proc/sys/net/ipv4/conf";

/** For a few links among thousands. The list of all links includes their counters. */
export function isLink(name: string): boolean {
  return existsSync(`${SETTINGS}/${name}`);
}

/** Indexes of those links that exist, by name. A link that is made again gets a new index. */
export function linkIndexes(names: Iterable<string>): ReadonlyMap<string, number> {
  const asked = Array.from(names, (name) => [name, libc().if_nametoindex(name)] as const);
  return new Map(asked.filter(([, index]) => index > 0));
}
