import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { readUserFile, readUserJson, writeUserFile } from "./user-files.ts";

let directory: string;
before(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-user-files-"));
  mkdirSync(join(directory, "folder"));
  writeFileSync(join(directory, "empty"), "");
  writeFileSync(join(directory, "file"), "old");
  symlinkSync("loop", join(directory, "loop"));
});
after(() => rmSync(directory, { recursive: true }));

const inDirectory = (name: string) => join(directory, name);
const unfinished = () => readdirSync(directory).filter((name) => name.endsWith(".new"));
const write = (path: string, text = "new", isNew = false) =>
  writeUserFile(
    path,
    async function* () {
      yield text;
    },
    { isNew },
  );

const TEXT = '{"name": "Müller",\r\n\t"port": 80}';
const ENCODED: Readonly<Record<string, Buffer>> = {
  "UTF-8": Buffer.from(TEXT),
  "UTF-8 with a byte-order mark": Buffer.from(`\uFEFF${TEXT}`),
  "UTF-16 of PowerShell": Buffer.from(`\uFEFF${TEXT}`, "utf16le"),
  "big-endian UTF-16": Buffer.from(`\uFEFF${TEXT}`, "utf16le").swap16(),
};
for (const [encoding, bytes] of Object.entries(ENCODED)) {
  test(`a file in ${encoding} is read`, () => {
    writeFileSync(inDirectory("text"), bytes);
    assert.deepEqual(readUserJson(inDirectory("text")), { name: "Müller", port: 80 });
  });
}

const WRONG = [
  ["Latin-1", Buffer.from(TEXT.replace("{", "{\n"), "latin1"), 2],
  ["UTF-16 without a byte-order mark", Buffer.from("{}", "utf16le"), 1],
  ["UTF-16 that is cut off", Buffer.from(`\uFEFF${TEXT}`, "utf16le").subarray(0, -1), 2],
] as const;
for (const [encoding, bytes, line] of WRONG) {
  test(`a file in ${encoding} is refused with the line`, () => {
    writeFileSync(inDirectory("text"), bytes);
    assert.throws(() => readUserJson(inDirectory("text")), {
      message: `cannot read ${inDirectory("text")}: it has a character that is not UTF-8 in line ${line}, save it as UTF-8`,
    });
  });
}

test("a text that is not JSON is refused in one line", () => {
  writeFileSync(inDirectory("text"), "port:\n80\n");
  assert.throws(() => readUserJson(inDirectory("text")), /text is not JSON: .*$/);
});

const UNREADABLE = [
  ["nosuch", "there is no such file, check the path"],
  ["nosuch/file", "the directory DIR/nosuch does not exist, create it or check the path"],
  ["folder", "it is a directory, name a file"],
  ["file/x", "a part of the path is a file and not a directory, check the path"],
  ["loop", "its symbolic links form a loop, check the path"],
  ["empty", "the file is empty, save it again"],
] as const;
for (const [name, cause] of UNREADABLE) {
  test(`reading fails with the path, the cause and the fix: ${cause}`, () => {
    const message = `cannot read ${inDirectory(name)}: ${cause.replace("DIR", directory)}`;
    assert.throws(() => readUserFile(inDirectory(name)), { message });
  });
}

const UNWRITABLE = [
  ["nosuch/file", "the directory DIR/nosuch does not exist, create it or check the path"],
  ["folder", "it is a directory, name a file"],
  ["folder/", "it is a directory, name a file"],
  ["file/x", "a part of the path is a file and not a directory, check the path"],
  ["loop", "its symbolic links form a loop, check the path"],
] as const;
for (const [name, cause] of UNWRITABLE) {
  test(`writing ${name} fails with the path, the cause and the fix`, async () => {
    const path = `${directory}/${name}`;
    const message = `cannot write ${path}: ${cause.replace("DIR", directory)}`;
    await assert.rejects(write(path), { message });
  });
}

test("a device is not replaced by a file", async () => {
  const pipe = inDirectory("pipe");
  assert.equal(spawnSync("mkfifo", [pipe]).status, 0);
  await assert.rejects(write(pipe), /pipe: it is a device or a pipe, name a file$/);
  assert.ok(lstatSync(pipe).isFIFO());
});

test("a file is written whole, and only its owner may read it", async () => {
  const path = inDirectory("written");
  writeFileSync(`${path}.0123abcd.new`, "left by an interrupted command");
  await write(path);
  assert.deepEqual(unfinished(), []);
  assert.equal(readFileSync(path, "utf8"), "new");
  assert.equal(statSync(path).mode & 0o777, 0o600);
});

test("an earlier file keeps its content if the new one is not complete", async () => {
  const path = inDirectory("file");
  const fails = writeUserFile(path, async function* () {
    yield "half";
    throw new Error("the source failed");
  });
  await assert.rejects(fails, { message: "the source failed" });
  assert.equal(readFileSync(path, "utf8"), "old");
  assert.deepEqual(unfinished(), []);
  await assert.rejects(write(path, "new", true), /a file of this name exists already/);
  assert.equal(readFileSync(path, "utf8"), "old");
});

test("two commands that write one file do not mix their content", async () => {
  const path = inDirectory("shared");
  const first = writeUserFile(path, async function* () {
    yield "the first half";
    await write(path, "second");
    yield "the second half";
  });
  await assert.rejects(first, /another command writes it at the same time/);
  assert.equal(readFileSync(path, "utf8"), "second");
});

test("a symbolic link stays, and the file that it names is written", async () => {
  symlinkSync("folder/linked", inDirectory("link"));
  await write(inDirectory("link"));
  assert.equal(readFileSync(inDirectory("folder/linked"), "utf8"), "new");
  assert.ok(lstatSync(inDirectory("link")).isSymbolicLink());
});

test("nothing is left of a file that does not fit", () => {
  const path = inDirectory("large");
  const module = JSON.stringify(join(import.meta.dirname, "user-files.ts"));
  const script = `import { writeUserFile } from ${module};
    await writeUserFile(${JSON.stringify(path)}, async function* () { yield "x".repeat(1e6); });`;
  // The limit on the file size makes the first write partial, as on a full disk.
  const { stderr } = spawnSync(
    "sh",
    ["-c", 'ulimit -f 8 && exec "$0" --input-type=module -e "$1"', process.execPath, script],
    { encoding: "utf8" },
  );
  assert.match(stderr, /cannot write \S+large: no file may have this size there/);
  assert.deepEqual([existsSync(path), unfinished()], [false, []]);
});
