import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { closeSync, fstatSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { messageWithPlace } from "./error-place.ts";
import { InvalidParameterError, SystemError } from "./errors.ts";
import { createLogger } from "./logger.ts";

const PROGRAM = `
import { createLogger } from ${JSON.stringify(join(import.meta.dirname, "logger.ts"))};
createLogger().child("api").warn("late", { ms: 5 });
`;

test("a line begins with the journal's level only if the journal reads it", (context) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-logger-"));
  context.after(() => rmSync(directory, { recursive: true }));
  const written = (name: string, streamOf: (file: number) => string) => {
    const file = openSync(join(directory, name), "w");
    const env = { ...process.env, JOURNAL_STREAM: streamOf(file) };
    const program = ["--input-type=module", "-e", PROGRAM];
    spawnSync(process.execPath, program, { env, stdio: ["ignore", "ignore", file] });
    closeSync(file);
    return readFileSync(join(directory, name), "utf8").replace(/time=\S+ /, "");
  };
  const line = 'level=warn room=api msg="late" ms=5\n';
  const journal = (file: number) => `${fstatSync(file).dev}:${fstatSync(file).ino}`;
  assert.equal(written("journal", journal), `<4>${line}`);
  assert.equal(
    written("elsewhere", () => "8:1"),
    line,
  );
});

function recordingLogger() {
  const recording = { lines: [] as string[], nowMs: 0 };
  const write = (line: string) => void recording.lines.push(line.replace(/^time=\S+ /, ""));
  return Object.assign(recording, {
    log: createLogger({ write, monotonic: () => recording.nowMs }),
  });
}

function planFaultily(message = "no image"): Error {
  return new TypeError(message);
}

test("an unexpected error is logged in one line with its place, also as a cause", () => {
  const { log, lines } = recordingLogger();
  log.error("thrown", { error: planFaultily() });
  log.error("wrapped", { reason: new SystemError("no start", { cause: planFaultily() }) });
  log.debug("thought harmless", { error: planFaultily() });
  for (const line of lines)
    assert.match(line, /^.* at="planFaultily \(base\/logger\.test\.ts:\d+:\d+\) < .*"\n$/);
  assert.match(lines[2] ?? "", /^level=warn /);
  log.error("of a library", { error: new Error("boom") });
  assert.match(lines[3] ?? "", / at=.*logger\.test\.ts/);
  assert.match(messageWithPlace(planFaultily()), /^no image \[at planFaultily \(.*\)\]$/);
});

test("an expected error has no place", () => {
  const { log, lines } = recordingLogger();
  const errors = [
    new SystemError("refused", { cause: new Error("timeout") }),
    new InvalidParameterError("refused", { cause: new RangeError("Invalid time zone") }),
    Object.assign(new Error("refused"), { code: "ENOENT" }),
  ];
  for (const [index, error] of errors.entries()) {
    log.warn("failed", { error, index });
    assert.equal(lines.at(-1), `level=warn msg="failed" error="refused" index=${index}\n`);
    assert.equal(messageWithPlace(error), "refused");
  }
});

test("a place has no text of a cause's message or fields", () => {
  const { log, lines } = recordingLogger();
  const cause = Object.assign(planFaultily("hunter2\n    at hunter2"), { input: "hunter2" });
  log.error("failed", { error: new SystemError("no start", { cause }) });
  assert.match(lines.join(""), / at="planFaultily /);
  assert.doesNotMatch(lines.join(""), /hunter2/);
});

test("a repeated error is logged once a minute, with the number of its repeats", () => {
  const recording = recordingLogger();
  const { log, lines } = recording;
  for (; recording.nowMs <= 60_000; recording.nowMs += 100) {
    log.child("agent").error("a step failed", { task: recording.nowMs, error: planFaultily() });
    for (const node of ["n1", "n2"]) log.warn("lost", { node, error: new SystemError("away") });
  }
  assert.deepEqual(
    lines.map((line) => / repeats=(\d+)/.exec(line)?.[1]),
    [undefined, undefined, undefined, "599", "599", "599"],
  );
});
