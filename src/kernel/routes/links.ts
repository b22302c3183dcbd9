/** Checks which links exist, and reads their counters. */

import { existsSync, readFileSync } from "node:fs";
import { libc } from "../system/libc.ts";

/** Depends on the reader's network namespace. /sys/class/net belongs to the namespace of its mount. */
const DEVICES = "/proc/net/dev";
const HEADING_LINES = 2;

export interface LinkCounters {
  readonly receivedBytes: number;
  readonly receivedPackets: number;
  readonly sentBytes: number;
  readonly sentPackets: number;
}

export function linkNames(): ReadonlySet<string> {
  return new Set(deviceRows().map(([name]) => name));
}

/** The counters of all links, by name. */
export function readLinkCounters(): ReadonlyMap<string, LinkCounters> {
  return new Map(
    deviceRows().map(([name, numbers]) => {
      const [receivedBytes = 0, receivedPackets = 0, , , , , , , sentBytes = 0, sentPackets = 0] =
        numbers.trim().split(/\s+/).map(Number);
      return [name, { receivedBytes, receivedPackets, sentBytes, sentPackets }];
    }),
  );
}

function deviceRows(): readonly (readonly [name: string, numbers: string])[] {
  const lines = readFileSync(DEVICES, "utf8").trimEnd().split("\n").slice(HEADING_LINES);
  return lines.map((line) => {
    const [name = "", numbers = ""] = line.split(":");
    return [name.trim(), numbers];
  });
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

/** 0 for a missing link. */
export function linkIndex(name: string): number {
  return libc().if_nametoindex(name);
}

/** Indexes of those links that exist, by name. A link that is made again gets a new index. */
export function linkIndexes(names: Iterable<string>): ReadonlyMap<string, number> {
  const asked = Array.from(names, (name) => [name, linkIndex(name)] as const);
  return new Map(asked.filter(([, index]) => index > 0));
}

/** Whether an interface is a hardware device. */
export function isHardware(link: string): boolean {
  return existsSync(`/sys/class/net/${link}/device`);
}

/** False if the kernel was started without IPv6. */
export function hasIPv6(): boolean {
  return existsSync("/proc/net/if_inet6");
}
