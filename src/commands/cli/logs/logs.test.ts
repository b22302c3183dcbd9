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
  const requests: unknown[] = [];
  const reader = new LogReader({
    async open(query, after) {
      requests.push([query, after?.map((position) => position.join())]);
      const answer = answers.shift() ?? new NotFoundError("gone");
      if (answer instanceof Error) throw answer;
      return ReadableStream.from(answer);
    },
    print: async (text) => void printed.push(...text.split(/(?<=\n)/)),
    warn: (text) => void warnings.push(text),
    sleep: () => new Promise(setImmediate),
  });
  return {
    reader,
    printed,
    warnings,
    requests,
    texts: () => printed.map((one) => one.split("| ")[1]).join(""),
  };
}

it("lines are whole, and without control characters", async () => {
  const { reader, printed } = stage([
    line("02", "db", "first\n"),
    line("02.45", "db", "\x1b[31mred\x1b[0m\b\tend\r\n"),
    line("02.5", "web", "long "),
    line("02.5", "web", "line\n"),
  ]);
  await reader.readEarlier(undefined, "all");
  assert.deepEqual(printed, [
    "2030-01-01T00:00:02.000Z db.1@n1 | first\n",
    "2030-01-01T00:00:02.450Z db.1@n1 | red \tend\n",
    "2030-01-01T00:00:02.500Z web.1@n1 | long line\n",
  ]);
});

it("a large log is printed while it is read", async () => {
  let [sent, printed] = [0, 0];
  const reader = new LogReader({
    open: async () =>
      (async function* () {
        for (; sent < 20_000; sent++) {
          assert.ok(sent - printed < 2_000, `${sent} lines are read, and ${printed} printed`);
          yield line("01", "web", "text\n");
        }
      })(),
    print: async (text) => void (printed += text.split("\n").length - 1),
    warn: assert.fail,
    sleep: async () => {},
  });
  await reader.readEarlier(undefined, "all");
  assert.equal(printed, 20_000);
});

it("a followed log continues behind each task's last line, also after a restart", async () => {
  const away = new UnavailableError("no daemon");
  const { reader, texts, warnings, requests } = stage(
    [line("05", "web", "not asked for\n")],
    [line("12", "web", "2\n"), line("11", "db", "1\n")],
    away,
    away,
    [line("03", "web", "3\n")],
  );
  await reader.readEarlier(undefined, "0");
  await assert.rejects(reader.follow(undefined), /gone/);
  assert.equal(texts(), "1\n2\n3\n");
  assert.deepEqual(warnings, ["waiting for the manager: no daemon"]);
  const at = (task: string, second: string) => `${task},2030-01-01T00:00:${second}.000000000Z`;
  assert.deepEqual(requests.slice(0, 3), [
    [{ tail: "1" }, undefined],
    [{ follow: "true" }, [at("web", "05")]],
    [{ follow: "true" }, [at("web", "12"), at("db", "11")]],
  ]);
});

it("missing lines are reported after the others are kept", async () => {
  const { reader, texts, warnings } = stage([
    line("01", "db", "1\n"),
    frame(
      "system",
      Buffer.from("Error grabbing logs: rpc error: code = Unknown desc = incomplete\n"),
    ),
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
