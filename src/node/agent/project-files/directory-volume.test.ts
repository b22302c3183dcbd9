import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, it } from "node:test";
import type { PackEntry } from "../../../shared/cluster/tasks/packs.ts";
import { type Delivery, DirectoryVolume } from "./directory-volume.ts";
import { makeMountPoints, mountsInside } from "./mount-points.ts";

/** A text that begins with "->" is a link's target. */
type Files = Readonly<Record<string, string>>;

const me = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
let top: string;
let volume: DirectoryVolume;
const at = (path: string) => join(top, "_data", path);

beforeEach(() => {
  top = fs.mkdtempSync(join(tmpdir(), "weft-volume-"));
  fs.mkdirSync(at("."));
  fs.chmodSync(at("."), 0o755);
  volume = new DirectoryVolume(at("."));
});
afterEach(() => fs.rmSync(top, { recursive: true }));

function entriesOf(files: Files, mode = 0o644): readonly PackEntry[] {
  const above = (path: string): string[] => (path === "." ? [] : [...above(dirname(path)), path]);
  const directories = new Set([".", ...Object.keys(files).flatMap((path) => above(dirname(path)))]);
  return [
    ...[...directories].map((path) => ({ kind: "directory", path, mode: 0o755 }) as const),
    ...Object.entries(files).map(
      ([path, text]): PackEntry =>
        text.startsWith("->")
          ? { kind: "link", path, target: text.slice(2) }
          : { kind: "file", path, mode, data: Buffer.from(text) },
    ),
  ];
}

function release(files: Files, more: Partial<Delivery> = {}): Delivery {
  const [tracked, untracked] = [{ entries: entriesOf(files) }, { entries: [] }];
  return { service: "app", tracked, untracked, layout: [], root: me, ...more };
}

function write(files: Files): void {
  for (const [path, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(at(path)), { recursive: true });
    fs.writeFileSync(at(path), text);
  }
}

function filesIn(root = at(".")): Files {
  const entries = fs.readdirSync(root, { withFileTypes: true }).flatMap((entry) => {
    const path = join(root, entry.name);
    if (entry.isSymbolicLink()) return [[entry.name, `->${fs.readlinkSync(path)}`]];
    if (!entry.isDirectory()) return [[entry.name, fs.readFileSync(path, "utf8")]];
    return Object.entries(filesIn(path)).map(([name, text]) => [`${entry.name}/${name}`, text]);
  });
  return Object.fromEntries(entries) as Files;
}

const modeOf = (path: string) => fs.statSync(at(path)).mode & 0o777;

it("each release leads to each other one, and leaves the program's files alone", async () => {
  const versions: readonly Files[] = [
    {},
    { a: "1" },
    { a: "2", b: "" },
    { a: "->b", "b/c/d": "1" },
    { "a/b": "1", "b/c": "->/etc" },
  ];
  await volume.copy(release({}));
  write({ "own/rows": "mine" });
  for (const files of versions.flatMap((from) => versions.flatMap((to) => [from, to]))) {
    assert.deepEqual(await volume.copy(release(files)), []);
    assert.deepEqual(filesIn(), { ...files, "own/rows": "mine" });
  }
});

it("a release changes only its own changes, whatever modes the program has set", async () => {
  await volume.copy(release({ edited: "1", deleted: "1", next: "1", "gone/a": "1" }));
  write({ edited: "mine", "gone/own": "mine" });
  fs.rmSync(at("deleted"));
  fs.chmodSync(at("next"), 0o600);
  const entries = entriesOf({ edited: "1", deleted: "1", next: "2" }, 0o755);
  assert.deepEqual(await volume.copy(release({}, { tracked: { entries } })), []);
  assert.deepEqual(filesIn(), { edited: "mine", next: "2", "gone/own": "mine" });
  assert.equal(modeOf("edited"), 0o755);
});

for (const [name, own, next, conflict] of [
  ["replaces a changed file", { "d/a": "mine" }, { "d/a": "2" }, "d/a"],
  ["deletes a changed file", { "d/a": "mine" }, {}, "d/a"],
  ["adds a file that the program has made", { db: "rows" }, { "d/a": "1", db: "laptop" }, "db"],
  ["puts a file in the place of a used directory", { "d/e/f": "mine" }, { d: "2" }, "d"],
  ["puts a directory in the place of a file", { db: "rows" }, { "d/a": "1", "db/a": "2" }, "db"],
] as const) {
  it(`a release that ${name} changes nothing`, async () => {
    await volume.copy(release({ "d/a": "1" }));
    write(own);
    const [earlier, delivery] = [filesIn(), release({ ...next, other: "2" })];
    assert.deepEqual(await volume.prepare(delivery), [conflict]);
    assert.deepEqual(await volume.copy(delivery), [conflict]);
    assert.deepEqual(filesIn(), earlier);
  });
}

it("an undo returns the earlier files, and loses none that the newer program has changed", async () => {
  const earlier = { "d/conf": "1", shape: "1", page: "1" };
  await volume.copy(release(earlier));
  await volume.copy(release({ "d/conf": "2", "shape/a": "2", page: "2", db: "2" }));
  write({ "d/conf": "mine", "shape/a": "mine", db: "rows" });
  const undo = release(earlier, { undoID: "t" });
  assert.deepEqual(await volume.prepare(undo), []);
  assert.deepEqual(await volume.copy(undo), []);
  const kept = { "d/.conf.undone-t": "mine", ".shape.undone-t/a": "mine", db: "rows" };
  assert.deepEqual(filesIn(), { ...earlier, ...kept });
});

it("a preparation writes no file", async () => {
  await volume.copy(release({ a: "1" }));
  assert.deepEqual(await volume.prepare(release({ a: "2" })), []);
  assert.deepEqual(filesIn(), { a: "1" });
});

it("a link of the program leads no change out of the volume", async () => {
  const outside = join(top, "outside");
  fs.mkdirSync(outside);
  fs.writeFileSync(join(outside, "a"), "1");
  await volume.copy(release({ "d/a": "1" }));
  fs.rmSync(at("d"), { recursive: true });
  fs.symlinkSync(outside, at("d"));
  fs.symlinkSync(join(outside, "a"), at("b"));
  assert.deepEqual(await volume.copy(release({ "d/a": "2", b: "2" })), ["b", "d"]);
  assert.deepEqual(await volume.copy(release({})), ["d"]);
  const outer = { type: "volume", target: "/v" } as const;
  await makeMountPoints(at("."), outer, [outer, { type: "tmpfs", target: "/v/d/new" }]);
  assert.deepEqual([fs.readdirSync(outside), filesIn(outside)], [["a"], { a: "1" }]);
});

it("only a volume without files gets the layout and the untracked files", async () => {
  const layout = [".", "logs"].map((path) => ({ path, mode: 0o700, ...me }));
  const first = { layout, untracked: { entries: entriesOf({ "sub/config": "1", wal: "1" }) } };
  await volume.copy(release({ a: "1" }, first));
  assert.deepEqual([modeOf("."), modeOf("logs")], [0o700, 0o700]);
  fs.rmSync(at("wal"));
  await volume.copy(release({ a: "1" }));
  await volume.copy(release({ a: "2" }, first));
  assert.deepEqual(filesIn(), { a: "2", "sub/config": "1" });
});

it("a volume that has moved here keeps its files, and gets the missing ones", async () => {
  write({ edited: "mine", db: "rows" });
  assert.deepEqual(await volume.copy(release({ edited: "1", missing: "1" })), []);
  assert.deepEqual(filesIn(), { edited: "mine", db: "rows", missing: "1" });
  assert.deepEqual(await volume.prepare(release({ edited: "2" })), ["edited"]);
});

it("a move changes no file, also to a node that has had an earlier release", async () => {
  await volume.copy(release({ edited: "1", deleted: "1" }));
  fs.rmSync(at("deleted"));
  write({ edited: "mine", page: "2" });
  const files = { edited: "2", deleted: "2", page: "2" };
  const move = { id: "m", hasRun: true };
  assert.deepEqual(await volume.prepare(release(files, { move })), []);
  assert.deepEqual(await volume.copy(release(files, { move })), []);
  await volume.copy(release(files, { service: "job", move: { ...move, hasRun: false } }));
  assert.deepEqual(filesIn(), { edited: "mine", page: "2" });
  await volume.copy(release({ ...files, page: "3" }));
  assert.deepEqual(filesIn(), { edited: "mine", page: "3" });
});

it("a restored snapshot gets the present release's files, and keeps the program's", async () => {
  await volume.copy(release({ page: "1", old: "1", edited: "1" }));
  write({ edited: "mine" });
  const snapshot = filesIn();
  const present = release({ page: "2", new: "2", edited: "1" });
  await volume.copy(present);
  fs.rmSync(at("new"));
  write(snapshot);
  await volume.noteRestore();
  assert.deepEqual(await volume.copy(present), []);
  assert.deepEqual(filesIn(), { page: "2", new: "2", edited: "mine" });
});

it("a restart of a service of an earlier release brings no old file back, but its undo does", async () => {
  const old = release({ a: "1" }, { service: "other" });
  await volume.copy(old);
  await volume.copy(release({ a: "2" }));
  await volume.copy(old);
  assert.deepEqual(filesIn(), { a: "2" });
  await volume.prepare(release({ a: "2" }, { service: "other" }));
  await volume.copy(old);
  assert.deepEqual(filesIn(), { a: "1" });
});

it("the mount points of 0.9.0 become files or go, and hide no database", async () => {
  write({ kept: "", renamed: "", db: "rows" });
  await volume.migrate(entriesOf({ kept: "1", renamed: "1" }));
  assert.deepEqual(await volume.prepare(release({ db: "laptop" })), ["db"]);
  await volume.copy(release({ kept: "1", new: "1" }));
  assert.deepEqual(filesIn(), { kept: "1", new: "1", db: "rows" });
});

it("a mount point lies in the nearest mount above it", () => {
  const outer = { target: "/app/" };
  const others = ["/app/a/b", "/app/data", "/app/data/x", "/apple"].map((target) => ({ target }));
  assert.deepEqual([...mountsInside(outer, [outer, ...others]).keys()], ["a/b", "data"]);
});
