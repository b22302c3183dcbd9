/** The runners of `make release-check` and `make search`, with imagined commands in virtual time, and then real commands. */
import assert from "node:assert/strict";
import { addAbortListener } from "node:events";
import { existsSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { FakeClock } from "../src/base/testing/fake-clock.ts";
import { isAlive, markOf } from "../src/lab/process-mark.ts";
import { until } from "../src/lab/until.ts";
import { runCommand } from "../test/runs/command.ts";
import { type Part, releaseCheck } from "../test/runs/release-check.ts";
import { type Runner, selected } from "../test/runs/runner.ts";
import { type Search, search } from "../test/runs/search.ts";

const MINUTE_MS = 60_000;
const MINUTES_MAX = 1_000;

/** A command's words are its name, its minutes, its exit status and its output. */
async function played(
  work: (runner: Runner) => Promise<boolean>,
  { cores = 2, interruptAt = -1 } = {},
) {
  const [clock, interrupt] = [new FakeClock(0), new AbortController()];
  const lines: string[] = [];
  const starts: string[] = [];
  const run: Runner["run"] = ([name, minutes, status = "0", output = ""], _logFile, signal) =>
    new Promise((resolve) => {
      starts.push(`${name} at ${clock.monotonic() / MINUTE_MS}`);
      const outcome = status === "0" ? "passed" : "failed";
      clock.timer("command", Number(minutes) * MINUTE_MS, () => resolve({ outcome, output }));
      addAbortListener(signal, () => resolve({ outcome: "cut off", output }));
    });
  const print = (line: string) => void lines.push(line);
  const ended = work({
    cores,
    clock,
    run,
    print,
    logDirectory: "logs",
    interrupt: interrupt.signal,
  });
  for (let minutes = 0; minutes < MINUTES_MAX; minutes++) {
    if (minutes === interruptAt) interrupt.abort();
    const hasPassed = await Promise.race([ended, turn(undefined)]);
    if (hasPassed !== undefined) return { hasPassed, minutes, starts, text: lines.join("\n") };
    clock.advance(MINUTE_MS);
  }
  return assert.fail("the run does not end");
}

describe("the release check", () => {
  const PARTS: readonly Part[] = [
    { name: "wide", cores: 2, argv: ["wide", "3"] },
    { name: "build/a", lock: "dist", argv: ["a", "4", "1", "its cause"] },
    { name: "build/b", lock: "dist", argv: ["b", "2"] },
    { name: "builder", argv: ["builder", "1"] },
  ];
  const check = (runner: Runner) => releaseCheck(PARTS, runner);

  it("runs parts side by side as far as cores and locks allow", async () => {
    const startsOn = async (cores: number) => (await played(check, { cores })).starts.join(", ");
    assert.equal(await startsOn(1), "wide at 0, a at 3, b at 7, builder at 9");
    assert.equal(await startsOn(2), "wide at 0, a at 3, builder at 3, b at 7");
  });

  it("prints its plan and times, goes on after a failure, and offers to repeat it", async () => {
    const { hasPassed, text } = await played(check);
    assert.equal(hasPassed, false);
    assert.match(text, /builder 1\nwide +begins/);
    assert.match(text, /build\/a +failed +4.0 min\n +its cause/);
    assert.match(text, /3 of 4 parts passed in 9.0 min/);
    assert.match(text, /\nmake release-check PART='build\/a'$/);
  });

  it("offers the remaining parts after Ctrl-C", async () => {
    const { text } = await played(check, { interruptAt: 5 });
    assert.match(text, /build\/a +cut off.*\n +build\/b +not run/);
    assert.match(text, /PART='build\/a build\/b'$/);
  });

  it("selects parts by name or group, and refuses an unknown one", async () => {
    assert.deepEqual(selected(PARTS, ["build"]), PARTS.slice(1, 3));
    assert.ok(
      (await played((runner) => releaseCheck(selected(PARTS, ["build/b"]), runner))).hasPassed,
    );
    assert.throws(() => selected(PARTS, ["wide", "buil"]), /"buil" is none of: wide build\/a/);
  });
});

describe("the search", () => {
  const searchOf = (
    name: string,
    command: readonly string[],
    more: Partial<Search> = {},
  ): Search => ({
    name,
    share: 1,
    minutes: { min: 0.5, max: 50 },
    cases: () => [["17"]],
    usage: ["SEED"],
    argv: () => [name, ...command],
    ...more,
  });
  const searched = (minutes: number, ...searches: readonly Search[]) =>
    played((runner) => search(searches, minutes, runner));

  it("shares its time by weight, and names a search that does not fit", async () => {
    const long = searchOf("long", ["1"], { minutes: { min: 41, max: 99 } });
    const { hasPassed, text } = await searched(
      40,
      searchOf("a", ["1"], { share: 3 }),
      searchOf("b", ["2"]),
      long,
    );
    assert.ok(hasPassed);
    assert.match(text, /a +60.0 min.*\nb +20.0 min.*\nlong +0.0 min +not run/);
  });

  it("keeps a free core for a search that needs two", async () => {
    const wide = searchOf("wide", ["2"], { cores: 2 });
    const { starts } = await searched(6, searchOf("a", ["3"]), searchOf("b", ["2"]), wide);
    assert.deepEqual(starts.slice(0, 4), ["a at 0", "b at 0", "wide at 3", "b at 5"]);
  });

  it("cuts a case off at its end, which is neither a finding nor a pass", async () => {
    const { hasPassed, minutes, text } = await searched(10, searchOf("a", ["11"]));
    assert.deepEqual([hasPassed, minutes], [false, 10]);
    assert.match(
      text,
      /cut off without a result: a 17\nfindings: 0\nThe search fails, because no case/,
    );
  });

  it("repeats no case before all have run, and each run has another order", async () => {
    const cases = () => Array.from({ length: 30 }, (_, index) => [`file${index}`]);
    const files = searchOf("a", [], { cases, lock: "one", argv: (words) => [...words, "1"] });
    const order = async () => (await searched(30, files)).starts.map((line) => line.split(" ")[0]);
    assert.equal(new Set(await order()).size, 30);
    assert.notDeepEqual(await order(), await order());
  });

  const FINDINGS = {
    "a failure": [["1", "1"], "'a 17'  # see logs/a-1.log"],
    "a hang": [["99"], "'a 17'  # no end in 50 min"],
    "a fault in a case that is cut off": [["99", "0", "ok\nFAULT lost\n"], "'a 17'  # FAULT lost"],
    "a driver's smaller case": [["1", "1", "make search REPLAY='a 17 b'\n"], "'a 17 b'"],
  } as const;
  for (const [name, [command, replay]] of Object.entries(FINDINGS)) {
    it(`prints the line that replays ${name}`, async () => {
      const faulty = searchOf("a", command, { fault: /^FAULT.*/m });
      const { hasPassed, text } = await searched(60, faulty, searchOf("b", ["1"]));
      assert.equal(hasPassed, false);
      assert.equal(/^findings: [1-5]\n(.*)/m.exec(text)?.[1], `make search REPLAY=${replay}`);
    });
  }
});

describe("a command", () => {
  it("passes or fails by its exit status, with its output", async () => {
    using logs = mkdtempDisposableSync(join(tmpdir(), "weft-runs-"));
    const run = (...argv: string[]) =>
      runCommand(argv, join(logs.path, "log"), new AbortController().signal);
    assert.deepEqual(await run("echo", "a  $b"), { outcome: "passed", output: "a  $b\n" });
    assert.deepEqual(await run("sh", "-c", "echo no >&2; kill $$"), {
      outcome: "failed",
      output: "no\n",
    });
    assert.equal((await run("/nowhere")).outcome, "failed");
  });

  it("leaves no process and no temporary file when it is cut off", async () => {
    using logs = mkdtempDisposableSync(join(tmpdir(), "weft-runs-"));
    const [logFile, cut] = [join(logs.path, "log"), new AbortController()];
    const script = `mktemp; (trap "" TERM; sleep 600 & echo $!); setsid sh -c 'echo $$; exec sleep 600' & wait`;
    const ended = runCommand(["sh", "-c", script], logFile, cut.signal);
    const printed = () => /(.+)\n(\d+)\n(\d+)\n/.exec(readFileSync(logFile, "utf8"));
    const [, file = "", ...pids] = await until(printed, { what: "the processes to start" });
    const marks = pids.map(Number).map(markOf);
    assert.ok(existsSync(file) && marks.every(isAlive));
    cut.abort();
    assert.equal((await ended).outcome, "cut off");
    assert.equal(existsSync(file), false);
    await until(() => !marks.some(isAlive), { what: "the processes to end" });
  });
});
