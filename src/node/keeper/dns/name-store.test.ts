import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createLogger, silentLogger } from "../../../base/logger.ts";
import { countWrites } from "../../../base/testing/count-writes.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { decodeNameSetChange, networkSetID } from "./name-sets.ts";
import { NameStore } from "./name-store.ts";

const SET = networkSetID(4097);

test("names that a full disk refused are answered, logged once, and written when there is space", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-names-"));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const lines: string[] = [];
  const clock = new FakeClock();
  const log = createLogger({ write: (line) => void lines.push(line) });
  const names = new NameStore({ clock, log }, directory);
  await names.load();
  const path = join(directory, `${SET}.json`);
  symlinkSync("/dev/full", `${path}.new`);
  names.change({ set: SET, suffix: "net", subnets: [], revision: "1", put: [], remove: [] });
  await names.flush();
  await names.flush();
  assert.notEqual(names.get(SET), undefined);
  assert.equal(lines.length, 1);
  assert.ok(lines[0]?.includes(`cannot write ${path}: the disk is full, make room`), lines[0]);
  rmSync(`${path}.new`);
  clock.advance(5_000);
  await names.flush();
  assert.deepEqual(readdirSync(directory), [`${SET}.json`]);
});

test("a changed name is written without the others, and the next keeper of either version finds it", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-names-"));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const open = () => new NameStore({ clock: new FakeClock(), log: silentLogger }, directory);
  const group = (id: string, address: string) => ({
    id,
    entries: [{ names: [id], addresses: [address] }],
  });
  const frame = { set: SET, suffix: "net", subnets: [], remove: [] };
  const names = open();
  const put = Array.from({ length: 100 }, (_, at) => group(`web${at}`, `10.0.1.${at}`));
  names.change({ ...frame, revision: "1", put });
  await names.flush();
  const count = await countWrites(t, directory);
  names.change({ ...frame, base: "1", revision: "2", put: [group("web7", "10.0.2.7")] });
  await names.flush();
  assert.ok(count.bytes > 0 && count.bytes < 500, `${count.bytes} bytes`);
  const next = open();
  await next.load();
  assert.deepEqual(next.get(SET)?.find("web7")?.addresses, ["10.0.2.7"]);
});

test("a stored entry of 0.6.0 that asks for a wait is read without it", () => {
  const entries = [{ names: ["db"], delayed: true, members: ["10.0.1.5"] }];
  const frame = { set: SET, suffix: "net", subnets: [], revision: "1", remove: [] };
  const { put } = decodeNameSetChange({ ...frame, put: [{ id: "db", entries }] });
  assert.deepEqual(put, [{ id: "db", entries: [{ names: ["db"] }] }]);
});
