import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import fc from "fast-check";
import { BUNDLED_ZONES_VERSION } from "./gen/zones.ts";
import { timeZoneOf } from "./time-zone.ts";
import { decodeZoneFile, offsetAt } from "./zone-rules.ts";

const HOUR_MS = 3_600_000;
const JANUARY = Date.parse("2027-01-15T12:00Z");
const NO_FILES = "/nonexistent";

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

test("Weft's zones are not older than those of Node.js", () => {
  assert.ok(BUNDLED_ZONES_VERSION >= (process.versions["tz"] ?? ""), "run npm run generate:zones");
});

test("a zone has the rules of 2026, under each spelling of its name", () => {
  const names = ["America/Vancouver", "america/vancouver", "Canada/Pacific", "Africa/Casablanca"];
  const hours = [...names, "UTC", "-03:30"].map(
    (name) => timeZoneOf(name, NO_FILES)(JANUARY) / HOUR_MS,
  );
  assert.deepEqual(hours, [-7, -7, -7, 0, 0, -3.5]);
});

test("the host's zone file counts, unless it is older or damaged", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-zones-"));
  mkdirSync(join(directory.path, "Europe"));
  const hoursWith = (version: string, file: Buffer) => {
    writeFileSync(join(directory.path, "tzdata.zi"), `# version ${version}\n`);
    writeFileSync(join(directory.path, "Europe/Berlin"), file);
    return timeZoneOf("Europe/Berlin", directory.path)(JANUARY) / HOUR_MS;
  };
  const file = zoneFile("<+05>-5");
  assert.equal(hoursWith("2099a", file), 5);
  assert.equal(hoursWith(BUNDLED_ZONES_VERSION, file), 5);
  assert.equal(hoursWith("2025b", file), 1);
  assert.equal(hoursWith("2099a", file.subarray(0, -1)), 1);
});

test("rules change the offset at the same second as Node.js does", () => {
  const zones = ["Europe/Dublin", "America/Santiago", "America/Nuuk", "Australia/Lord_Howe"];
  for (const timeZone of [...zones, "Asia/Jerusalem", "Pacific/Chatham"]) {
    const zone = timeZoneOf(timeZone, NO_FILES);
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

test("a damaged zone file is refused, or gives offsets", () => {
  const whole = zoneFile("CET-1CEST,M3.5.0,M10.5.0/3");
  const damages = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { maxLength: 4 });
  fc.assert(
    fc.property(damages, (bytes) => {
      const file = Buffer.from(whole);
      for (const [at, value] of bytes) file[at] = value;
      const rules = decodeZoneFile(file);
      assert.ok(rules === undefined || Number.isFinite(offsetAt(rules, JANUARY / 1_000)));
    }),
  );
});
