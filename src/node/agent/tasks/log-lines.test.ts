import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { it } from "node:test";
import type { LogOptions } from "../../engine/engine.ts";
import { linesBehind, linesOf, type ReadLog, splitLine } from "./log-lines.ts";

const TIME = "2026-11-23T15:13:43.123456789Z";
const ROWS = [
  [`${TIME}  hello you\n`, TIME, "hello you\n"],
  [`${TIME} a=1,b=x+y hello\n`, TIME, "hello\n", "a=1,b=x+y"],
  [`${TIME}  \n`, TIME, "\n"],
  ["2026-11-23T15:13:43.1+01:00  east\n", "2026-11-23T14:13:43.100000000Z", "east\n"],
  ["goes on without a time", undefined, "goes on without a time"],
  [`${"x".repeat(100)} far`, undefined, `${"x".repeat(100)} far`],
  [" leading", undefined, " leading"],
  ["", undefined, ""],
] as const;

for (const [line, timestamp, data, details] of ROWS) {
  it(`reads ${JSON.stringify(line.slice(0, 40))}`, () => {
    const read = splitLine(Buffer.from(line));
    assert.equal(read.timestamp, timestamp);
    assert.equal(read.details, details);
    assert.equal(Buffer.from(read.data).toString(), data);
  });
}

const FOLLOWED = { stdout: true, stderr: true, follow: true };
const timeOf = (second: number) => new Date(second * 1_000).toISOString().replace("Z", "000000Z");
const all = <T>(items: AsyncIterable<T>) => Readable.from(items).toArray() as Promise<T[]>;
const frameOf = (text: string) => ({ stream: "stdout", data: Buffer.from(text) }) as const;
const upTo = (count: number) => Array.from({ length: count }, (_, second) => second);

/** Reads a log with one line for each of these seconds. `meanwhile` runs after each read. */
async function behind(log: number[], known: number, meanwhile = () => {}) {
  const tails: LogOptions["tail"][] = [];
  const read: ReadLog = async function* ({ tail }) {
    tails.push(tail);
    const lines = log.slice(-(tail ?? log.length));
    meanwhile();
    for (let at = 0; at < lines.length; at += 7)
      yield lines.slice(at, at + 7).map((second) => frameOf(`${timeOf(second)}  ${second}\n`));
  };
  const lines = (await all(linesBehind(read, timeOf(known), FOLLOWED))).flat();
  return { tails, seconds: lines.map(({ data }) => Number(Buffer.from(data).toString())) };
}

it("the lines behind a recent one cost only the end of the log", async () => {
  assert.deepEqual(await behind(upTo(5_000), 4_997), {
    tails: [100, 200],
    seconds: [4_998, 4_999],
  });
});

it("no line is lost behind an old one, in a burst, or after a rotation", async () => {
  assert.deepEqual((await behind(upTo(500), 9)).seconds, upTo(500).slice(10));
  const log = upTo(10);
  const burst = () => void (log.length === 10 && log.push(...upTo(900).slice(10)));
  assert.deepEqual((await behind(log, 9, burst)).seconds, upTo(900).slice(10));
  assert.deepEqual((await behind([7, 8], 3)).seconds, [7, 8]);
});

it("a clock that was set back neither hides a line nor repeats one", async () => {
  assert.deepEqual((await behind([90, 91, 5, 6], 91)).seconds, [5, 6]);
  assert.deepEqual((await behind([90, 91, 5, 6], 5)).seconds, [6]);
});

it("the Engine's error within its answer is no line", async () => {
  const read: ReadLog = async function* () {
    yield [`${TIME}  first\n`, "Error grabbing logs: invalid character\n"].map(frameOf);
  };
  const batches = linesOf(read, FOLLOWED)[Symbol.asyncIterator]();
  const first = { stream: "stdout", timestamp: TIME, data: Buffer.from("first\n") };
  assert.deepEqual((await batches.next()).value, [first]);
  await assert.rejects(batches.next(), { message: "invalid character" });
});
