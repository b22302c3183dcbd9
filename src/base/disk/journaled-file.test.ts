import assert from "node:assert/strict";
import {
  appendFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import * as fc from "fast-check";
import { partsOf } from "../data/json-parts.ts";
import { JournaledFile } from "./journaled-file.ts";

let [directory, path, journal] = ["", "", ""];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-journal-"));
  path = join(directory, "state.json");
  journal = `${path}.journal`;
});
afterEach(() => rmSync(directory, { recursive: true }));

const read = async (): Promise<unknown> => JSON.parse(await new JournaledFile(path).read());

async function written(...values: readonly object[]): Promise<JournaledFile> {
  const file = new JournaledFile(path);
  for (const value of values) await file.write(partsOf(value));
  return file;
}

test("the next process reads each write, and a checkpoint is ordinary JSON", async () => {
  const items = fc.array(fc.constantFrom<unknown>("a", "b", ",\n", { c: ["ü"] }, 1));
  const values = fc.array(fc.record({ items, other: fc.jsonValue() }), { minLength: 1 });
  const holds = fc.property(values, async (all) => {
    const file = new JournaledFile(path);
    for (const value of all) {
      await file.write(partsOf(value));
      assert.equal(JSON.stringify(await read()), JSON.stringify(value));
    }
    const last = (await read()) as object;
    await new JournaledFile(path).write(partsOf(last));
    assert.deepEqual(JSON.parse(readFileSync(path, "utf8")), last);
  });
  await fc.assert(holds, { numRuns: 25 });
});

test("a power failure at any byte of the journal leaves the last complete write", async () => {
  await written([0], [1], [2]);
  const text = readFileSync(journal, "utf8");
  for (let length = 0; length <= text.length; length += 1) {
    writeFileSync(journal, text.slice(0, length));
    assert.deepEqual(await read(), [text.slice(0, length).split("}").length - 1]);
  }
});

test("a journal does not apply to a file that an earlier version has written since", async () => {
  await written([1, 2], [1, 3]);
  writeFileSync(path, JSON.stringify([1, 2]));
  assert.deepEqual(await read(), [1, 2]);
});

test("a journal does not apply to a later checkpoint with the same content", async () => {
  await written([1, 2], [1, 3]);
  await written([1, 2]);
  assert.deepEqual(await read(), [1, 2]);
});

for (const [what, disturb] of Object.entries({
  "half a record": () => appendFileSync(journal, '{"after":"'),
  "the file's removal": () => rmSync(path),
  "the journal's removal": () => rmSync(journal),
  "another process's writes": () => written([7, 8], [7, 9]),
})) {
  test(`a write counts after ${what}`, async () => {
    const file = await written([1, 2], [1, 3]);
    await disturb();
    await file.write(partsOf([1, 4]));
    assert.deepEqual(await read(), [1, 4]);
  });
}

test("the journal does not grow without end, and is removed with its file", async () => {
  const values = Array.from({ length: 10 }, (_, at) => [`${at}`.repeat(30_000)]);
  const file = await written(...values);
  assert.ok(statSync(journal).size < 100_000);
  assert.deepEqual(await read(), values.at(-1));
  await file.remove();
  assert.deepEqual(readdirSync(directory), []);
});
