import assert from "node:assert/strict";
import { it } from "node:test";
import { NotFoundError, UnavailableError } from "../../../base/errors.ts";
import { frame } from "../../../daemon/api/services/service-logs.ts";
import { LogReader } from "./log-reader.ts";
import { timeOf } from "./logs.ts";

const START_MS = Date.UTC(2030, 0, 1, 0, 0, 10);
const line = (second: string, task: string, text: string) =>
  frame("stdout", Buffer.from(`2030-01-01T00:00:${second}Z ${task} ${task}.1@n1 ${text}`));

/** Each request gets the next answer. */
function stage(...answers: (readonly Buffer[] | Error)[]) {
  const [printed, warnings]: [string[], string[]] = [[], []];
  const reader = new LogReader({
    async open() {
      const answer = answers.shift() ?? new NotFoundError("gone");
      if (answer instanceof Error) throw answer;
      return { atMs: START_MS, chunks: ReadableStream.from(answer) };
    },
    print: async (lines) => void printed.push(...lines),
    warn: (text) => void warnings.push(text),
    sleep: () => new Promise(setImmediate),
  });
  return {
    reader,
    printed,
    warnings,
    texts: () => printed.map((one) => one.split("| ")[1]).join(""),
  };
}

it("lines are in order of time, whole, and without control characters", async () => {
  const { reader, printed } = stage([
    line("02.5", "web", "long "),
    line("02.45", "db", "\x1b[31mred\x1b[0m\b\tend\r\n"),
    line("02.5", "web", "line\n"),
    line("02", "db", "first\n"),
  ]);
  await reader.readEarlier(undefined, "all");
  assert.deepEqual(printed, [
    "2030-01-01T00:00:02.000Z db.1@n1 | first\n",
    "2030-01-01T00:00:02.450Z db.1@n1 | red \tend\n",
    "2030-01-01T00:00:02.500Z web.1@n1 | long line\n",
  ]);
});

it("a followed log outlasts a restart, and neither repeats a line nor adds an old one", async () => {
  const [cut, one, two] = [
    line("01", "db", "before the tail\n"),
    line("05", "web", "1\n"),
    line("06", "web", "2\n"),
  ];
  const [three, four] = [line("11", "db", "3\n"), line("12", "web", "4\n")];
  const away = new UnavailableError("no daemon");
  const { reader, texts, warnings } = stage([one], [cut, one, two], away, away, [
    one,
    two,
    four,
    cut,
    three,
  ]);
  await assert.rejects(reader.follow(await reader.readEarlier(undefined, "1")), /gone/);
  assert.equal(texts(), "1\n2\n3\n4\n");
  assert.deepEqual(warnings, ["waiting for the manager: no daemon"]);
});

it("missing lines are reported after the others are kept", async () => {
  const { reader, texts, warnings } = stage([
    line("01", "db", "1\n"),
    frame("system", Buffer.from("incomplete\n")),
  ]);
  await reader.readEarlier(undefined, "all");
  assert.deepEqual([texts(), warnings, reader.isIncomplete], ["1\n", ["incomplete"], true]);
});

it("--since takes Docker's forms", () => {
  assert.equal(timeOf("1m30s", 100_000), 10_000);
  assert.equal(timeOf("12.5", 0), 12_500);
  assert.equal(timeOf("2030-01-01T01:00:10+01:00", 0), START_MS);
  assert.equal(timeOf("2030-01-02", 0), new Date(2030, 0, 2).getTime());
  for (const text of ["", "2d", "yesterday", "2030-13-01"])
    assert.throws(() => timeOf(text, 0), /--since must/);
});
