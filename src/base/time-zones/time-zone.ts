/**
 * Reads a time zone's rules from the host's zone files. Governments change them, and no update of a host reaches those in
 * Node.js.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { decodeZoneFile, offsetAt, type ZoneRules } from "./zone-rules.ts";

/** Gives the offset from UTC at a time, both in milliseconds. */
export type TimeZone = (timeMs: number) => number;

export const HOST_ZONES = "/usr/share/zoneinfo";

/** Undefined if the host has no usable file for the zone. Throws RangeError for a name that is no zone. */
export function timeZoneOf(name: string, directory = HOST_ZONES): TimeZone | undefined {
  // The default zone spares the manager the cost of `Intl`.
  if (name === "UTC") return fixedZone(name);
  // "us/eastern" becomes "America/New_York". But "Asia/Kolkata" becomes "Asia/Calcutta", which Debian 13 has no file for.
  const { timeZone } = new Intl.DateTimeFormat("en", { timeZone: name }).resolvedOptions();
  if (/^(UTC|[+-]\d\d:\d\d)$/.test(timeZone)) return fixedZone(timeZone);
  const rules = rulesIn(join(directory, name)) ?? rulesIn(join(directory, timeZone));
  return rules && ((timeMs) => offsetAt(rules, timeMs / 1_000) * 1_000);
}

function fixedZone(offset: string): TimeZone {
  const offsetMs = 0 - Date.parse(`1970-01-01T00:00${offset.replace("UTC", "Z")}`);
  return () => offsetMs;
}

function rulesIn(path: string): ZoneRules | undefined {
  try {
    return decodeZoneFile(readFileSync(path));
  } catch {
    return undefined;
  }
}

/** As "2027-03-28 03:00". Swedish has the order of ISO 8601. */
export function timeText(timeMs: number, zone: TimeZone): string {
  const local = new Date(timeMs + zone(timeMs));
  return local.toLocaleString("sv", { timeZone: "UTC", dateStyle: "short", timeStyle: "short" });
}
