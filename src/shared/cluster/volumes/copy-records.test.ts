import assert from "node:assert/strict";
import { test } from "node:test";
import type { CopyRecord, Directory, RecordState } from "../objects.ts";
import { makeTask, type TaskInit } from "../testing/factories.ts";
import { checkedRecord, supersedes, withWriter } from "./copy-records.ts";

const EMPTY: Directory = { storage: "disk", identity: "1-5", mountPoint: "/", hasFiles: false };
const FILLED: Directory = { ...EMPTY, hasFiles: true };
const SHARED: Directory = { storage: "shared", identity: "7-7", mountPoint: "/mnt" };
const COPY = { volume: "data", identity: "copy", disk: "disk", generation: "first" };
const WRITER = { service: "web", slot: 1, serviceID: "web", taskID: "t1", turn: 5 };
const UNSEEN: CopyRecord = { ...COPY, state: { kind: "unseen" }, continues: [], writers: [WRITER] };
const WRITTEN: CopyRecord = {
  ...UNSEEN,
  state: { kind: "files" },
  directory: EMPTY.identity,
  mountPoint: "/",
};
const AWAY: CopyRecord = { ...WRITTEN, state: { kind: "away", was: "files" } };
const ON_SHARE: CopyRecord = {
  ...WRITTEN,
  state: { kind: "shared" },
  directory: SHARED.identity,
  mountPoint: "/mnt",
};
const JOB = { ...WRITER, service: "dump", slot: 0 };

const IDLE = { isWritten: false, wasWritten: false };
const JUST_ENDED = { isWritten: false, wasWritten: true };
const RUNNING = { isWritten: true, wasWritten: true };

const textOf = (state: RecordState | undefined) => Object.values(state ?? {}).join(" ");

for (const [what, record, directory, use, expected] of [
  ["a copy that its task has emptied", WRITTEN, EMPTY, JUST_ENDED, "none"],
  ["a copy that was emptied without a task", WRITTEN, EMPTY, IDLE, "deleted files"],
  ["a lost copy that is empty after a task", AWAY, EMPTY, JUST_ENDED, "deleted files"],
  ["a lost copy that is empty under a task", AWAY, EMPTY, RUNNING, "deleted files"],
  ["a lost copy whose files are back", AWAY, FILLED, IDLE, "files"],
  ["a lost copy that the node cannot read", AWAY, undefined, IDLE, "away files"],
  ["a new copy that the node cannot read", UNSEEN, undefined, IDLE, "unseen"],
  ["a job's emptied copy", { ...WRITTEN, writers: [JOB] }, EMPTY, IDLE, "none"],
  [
    "a replica's emptied copy that a job also writes",
    { ...WRITTEN, writers: [WRITER, JOB] },
    EMPTY,
    IDLE,
    "deleted files",
  ],
  [
    "a job's copy whose path is gone",
    { ...WRITTEN, writers: [JOB] },
    { ...EMPTY, storage: "absent", identity: "" },
    IDLE,
    "deleted files",
  ],
  ["a new copy on shared storage", UNSEEN, SHARED, IDLE, "shared"],
  ["a new copy in memory", UNSEEN, { ...FILLED, storage: "memory" }, IDLE, "unseen"],
  ["a share that was mounted again", ON_SHARE, { ...SHARED, identity: "8-8" }, IDLE, "shared"],
  ["a share that is not mounted", ON_SHARE, EMPTY, IDLE, "away shared"],
] as const) {
  test(`after a look, ${what} is "${expected}"`, () => {
    const checked = checkedRecord(record, { ...COPY, directory }, use, 0);
    assert.equal(textOf(checked?.state), expected);
  });
}

test("only the last copy in a chain of moves supersedes an earlier one", () => {
  const target = { ...WRITTEN, generation: "second", continues: ["first"] };
  assert.ok(supersedes(target, WRITTEN));
  assert.ok(!supersedes({ ...target, isSent: true }, WRITTEN));
  assert.ok(!supersedes(target, { ...WRITTEN, continues: ["second"] }));
});

function started(
  records: readonly CopyRecord[],
  directory: Directory | undefined,
  task: TaskInit = {},
  copy = {},
) {
  const next = makeTask({ id: "t2", serviceID: "web", volumeTurn: 6, ...task });
  return withWriter(records, next, { ...COPY, generation: "second", directory, ...copy });
}

const startedOn = (...args: Parameters<typeof started>) => started(...args).at(-1) ?? assert.fail();

test("a start replaces only the same replica's entry, and keeps the last eight", () => {
  const others = [
    { ...WRITER, slot: 2, taskID: "slot" },
    { ...WRITER, service: "other", taskID: "service" },
  ];
  const { writers } = startedOn([{ ...WRITTEN, writers: [WRITER, ...others] }], FILLED);
  assert.deepEqual(
    writers.map(({ taskID }) => taskID),
    ["slot", "service", "t2"],
  );
  const many = [2, 3, 4, 5, 6, 7, 8, 9].map((slot) => ({ ...WRITER, slot }));
  assert.deepEqual(
    startedOn([{ ...WRITTEN, writers: many }], FILLED).writers.map(({ slot }) => slot),
    [3, 4, 5, 6, 7, 8, 9, 1],
  );
});

test("a record's turn never falls, also after a restore of the managers", () => {
  const record = {
    ...WRITTEN,
    writers: [{ ...WRITER, slot: 2, turn: 1 }, { ...WRITER, slot: 3, turn: 2 }, WRITER],
  };
  const turnAfter = (volumeTurn: number) =>
    startedOn([record], FILLED, { volumeTurn }).writers.at(-1)?.turn;
  assert.deepEqual([3, 6, 1e20].map(turnAfter), [5, 6, Number.MAX_SAFE_INTEGER]);
});

test("a record keeps the turn in which its replica last found no files", () => {
  const first = startedOn([], EMPTY);
  const second = startedOn([first], FILLED, { volumeTurn: 7 });
  const records = [first, second, startedOn([], FILLED), startedOn([], undefined)];
  assert.deepEqual(
    records.map(({ writers }) => writers[0]?.emptyTurn),
    [6, 6, undefined, undefined],
  );
});

test("a start continues the last eight moves, unless the copy was sent on", () => {
  const moved = { ...WRITTEN, continues: ["earlier"] };
  const continues = "abcdefghi".split("");
  const movedCopies = [
    { volume: "other", continues: ["other"] },
    { volume: "data", continues },
  ];
  assert.deepEqual(startedOn([moved], FILLED).continues, ["earlier"]);
  assert.deepEqual(startedOn([{ ...moved, isSent: true }], FILLED).continues, []);
  assert.deepEqual(startedOn([moved], FILLED, { movedCopies }).continues, continues.slice(1));
});

test("a start records the copy's directory and storage, and keeps them if the node cannot look", () => {
  const factsOf = ({ directory, state }: CopyRecord) => [directory, state.kind];
  assert.deepEqual(factsOf(startedOn([], FILLED)), ["1-5", "files"]);
  assert.deepEqual(factsOf(startedOn([], SHARED)), ["7-7", "shared"]);
  assert.deepEqual(factsOf(startedOn([], { ...FILLED, storage: "memory" })), [undefined, "unseen"]);
  assert.deepEqual(factsOf(startedOn([ON_SHARE], undefined)), ["7-7", "shared"]);
});

test("a start leaves the records of other volumes alone", () => {
  const other = { ...WRITTEN, volume: "other" };
  assert.deepEqual(started([other], EMPTY).slice(0, -1), [other]);
});

test("a start on another copy keeps the earlier one's record, unless that had no files", () => {
  const earlier = (record: CopyRecord, directory: Directory) =>
    started([record], directory, {}, { identity: "another", disk: "another" })
      .slice(0, -1)
      .map(({ state }) => textOf(state));
  assert.deepEqual(earlier(WRITTEN, { ...EMPTY, identity: "2-9" }), ["away files"]);
  assert.deepEqual(earlier(WRITTEN, { ...FILLED, identity: "2-9" }), ["replaced files"]);
  assert.deepEqual(earlier({ ...WRITTEN, state: { kind: "none" } }, EMPTY), []);
});

test("the files of a task that started on an emptied directory are not the lost ones", () => {
  const [lost = assert.fail()] = started([AWAY], EMPTY);
  const checked = checkedRecord(lost, { ...COPY, directory: FILLED }, RUNNING, 0);
  assert.equal(textOf(checked?.state), "deleted files");
});
