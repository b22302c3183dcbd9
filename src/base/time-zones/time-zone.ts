/**
 * Finds a time zone's rules. Governments change them, and no update of a host reaches those in Node.js. So they come from the
 * host's zone files, unless Weft's own copy is newer.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BUNDLED_ZONES, BUNDLED_ZONES_VERSION } from "./gen/zones.ts";
import { decodeZoneFile, offsetAt, type ZoneRules } from "./zone-rules.ts";

/** Gives the offset from UTC at a time, both in milliseconds. */
export type TimeZone = (timeMs: number) => number;

const HOST_ZONES = "/usr/share/zoneinfo";

/** Throws RangeError for an unknown name. */
export function timeZoneOf(name: string, directory = HOST_ZONES): TimeZone {
  if (name === "UTC") return () => 0;
  const format = new Intl.DateTimeFormat("en", { timeZone: name, timeZoneName: "longOffset" });
  // Node.js also accepts a name in lower case, and some abbreviations.
  const names = [name, format.resolvedOptions().timeZone];
  const isHostCurrent = (versionIn(directory) ?? "") >= BUNDLED_ZONES_VERSION;
  const [rules] = [
    ...names.map((each) => (isHostCurrent ? rulesIn(directory, each) : undefined)),
    ...names.map((each) => BUNDLED_ZONES[each]),
  ].filter((each) => each !== undefined);
  if (rules === undefined) return (timeMs) => offsetIn(format.format(timeMs));
  return (timeMs) => offsetAt(rules, timeMs / 1_000) * 1_000;
}

/** As "2026a". Later versions sort after earlier ones. */
export function versionIn(directory: string): string | undefined {
  return /^# version (\d{4}[a-z])/.exec(bytesOf(join(directory, "tzdata.zi")).toString())?.[1];
}

export function rulesIn(directory: string, name: string): ZoneRules | undefined {
  return decodeZoneFile(bytesOf(join(directory, name)));
}

/** Empty if the file cannot be read. Weft's own copy then applies. */
function bytesOf(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch {
    return Buffer.alloc(0);
  }
}

/** For a name without a zone file, such as "+05:30". The text ends as in "GMT+05:30". */
function offsetIn(text: string): number {
  const [, sign = "+", hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(text) ?? [];
  return Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}

/** As "2027-03-28 03:00". Swedish has the order of ISO 8601. */
export function timeText(timeMs: number, zone: string): string {
  const local = new Date(timeMs + timeZoneOf(zone)(timeMs));
  return local.toLocaleString("sv", { timeZone: "UTC", dateStyle: "short", timeStyle: "short" });
}
