import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { type TimeZone, timeZoneOf } from "./time-zone.ts";
import { decodeZoneFile, offsetAt } from "./zone-rules.ts";

const HOUR_MS = 3_600_000;
const JANUARY = Date.parse("2027-01-15T12:00Z");
const NO_FILES = "/nonexistent";

const hoursOf = (zone: TimeZone | undefined) => zone && zone(JANUARY) / HOUR_MS;

/** A zone file with one change, at the epoch. */
function zoneFile(rule: string): Buffer {
  const block = (timeBytes: number) => {
    const bytes = Buffer.alloc(44 + timeBytes + 1 + 6 + 1);
    bytes.write("TZif2");
    for (const countAt of [32, 36, 40]) bytes.writeUInt32BE(1, countAt);
    return bytes;
  };
  return Buffer.concat([block(4), block(8), Buffer.from(`\n${rule}\n`)]);
}

test("a zone has its file's rules, under each spelling of its name", () => {
  const names = ["Asia/Tokyo", "asia/tokyo", "Japan", "Asia/Kolkata"];
  const hours = names.map((name) => hoursOf(timeZoneOf(name)));
  assert.deepEqual(hours, [9, 9, 9, 5.5]);
});

test("a fixed offset needs no file", () => {
  const hours = ["UTC", "Etc/UTC", "-03:30"].map((name) => hoursOf(timeZoneOf(name, NO_FILES)));
  assert.deepEqual(hours, [0, 0, -3.5]);
});

test("only the host's zone file counts, whatever Node.js knows", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-zones-"));
  mkdirSync(join(directory.path, "Europe"));
  const hoursWith = (file: Buffer) => {
    writeFileSync(join(directory.path, "Europe/Berlin"), file);
    return hoursOf(timeZoneOf("Europe/Berlin", directory.path));
  };
  const file = zoneFile("<+05>-5");
  assert.equal(hoursWith(file), 5);
  assert.equal(hoursWith(file.subarray(0, -1)), undefined);
  assert.equal(timeZoneOf("Europe/Berlin", NO_FILES), undefined);
});

test("rules change the offset at the same second as Node.js does", () => {
  const rules = {
    "Europe/Dublin": "IST-1GMT0,M10.5.0,M3.5.0/1",
    "America/Santiago": "<-04>4<-03>,M9.1.6/24,M4.1.6/24",
    "America/Nuuk": "<-02>2<-01>,M3.5.0/-1,M10.5.0/0",
    "Australia/Lord_Howe": "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0",
    "Asia/Jerusalem": "IST-2IDT,M3.4.4/26,M10.5.0",
    "Pacific/Chatham": "<+1245>-12:45<+1345>,M9.5.0/2:45,M4.1.0/3:45",
  };
  for (const [timeZone, rule] of Object.entries(rules)) {
    const decoded = decodeZoneFile(zoneFile(rule)) ?? assert.fail(rule);
    const zone = (ms: number) => offsetAt(decoded, ms / 1_000) * 1_000;
    const format = new Intl.DateTimeFormat("sv", {
      timeZone,
      dateStyle: "short",
      timeStyle: "medium",
    });
    const changes = [];
    for (let ms = JANUARY; ms < JANUARY + 730 * 24 * HOUR_MS; ms += HOUR_MS / 2)
      if (zone(ms - 1_000) !== zone(ms)) changes.push(ms);
    assert.equal(changes.length, 4, timeZone);
    for (const ms of changes.flatMap((at) => [at - 1_000, at]))
      assert.equal(ms + zone(ms), Date.parse(`${format.format(ms)}Z`), timeZone);
  }
});

test("a damaged zone file is refused, or gives offsets", async () => {
  const whole = zoneFile("CET-1CEST,M3.5.0,M10.5.0/3");
  const damages = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { maxLength: 4 });
  await fc.assert(
    fc.property(damages, (bytes) => {
      const file = Buffer.from(whole);
      for (const [at, value] of bytes) file[at] = value;
      const rules = decodeZoneFile(file);
      assert.ok(rules === undefined || Number.isFinite(offsetAt(rules, JANUARY / 1_000)));
    }),
  );
});
