/** The facts that explain a failed test. A CI system may keep only the end of the output, so the summary has a short form. */
import { globSync, readFileSync, statSync } from "node:fs";
import { availableParallelism, freemem, loadavg } from "node:os";
import { basename } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { lastLines } from "../../src/lab/process.ts";

const MESSAGE_MAX = 800;
const LOG_LINE_MAX = 240;
/** A file may have had many labs. The report has the logs that were written last. */
const LOGS_MAX = 6;
const LINES = { long: 40, short: 3 };
/** The fields of Error, AggregateError and SuppressedError. */
const INNER_ERRORS = ["cause", "errors", "suppressed", "error"];

export interface FailureReport {
  /** The machine's load, and the end of each daemon's log. */
  readonly long: readonly string[];
  /** The load, and the last warnings and errors among those lines. */
  readonly short: readonly string[];
}

/** Reads a directory of src/lab/kept-logs.ts. Call it at the failure, because the next test may use the same hosts. */
export function failureReport(directory: string): FailureReport {
  const load = `the load is ${loadavg()[0]?.toFixed(1)} on ${availableParallelism()} processors`;
  const machine = `${load}, and ${Math.round(freemem() / 2 ** 20)} MiB of memory are available`;
  const logs = globSync(`${directory}/*.daemon.log`)
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs)
    .slice(0, LOGS_MAX)
    .sort()
    .map((file) => ({ file, end: lastLines(readFileSync(file, "utf8"), LINES.long).split("\n") }));
  const report = (select: (end: readonly string[]) => readonly string[]) => [
    machine,
    ...logs.flatMap(({ file, end }) => [
      `${basename(file)}:`,
      ...select(end).map((line) => `  ${line}`),
    ]),
    ...(logs.length === 0 ? [] : [`the whole logs are in ${directory}`]),
  ];
  return { long: report((end) => end), short: report(lastProblems) };
}

/** The lines of a crash have no level. */
function lastProblems(lines: readonly string[]): readonly string[] {
  const problems = lines.filter((line) => /level=(warn|error)|^\w*Error\b|^FATAL/.test(line));
  return (problems.length > 0 ? problems : lines)
    .slice(-LINES.short)
    .map((line) => shortened(line, LOG_LINE_MAX));
}

/** The messages of an error and of the errors within it. If a disposal fails too, the test's own error is `suppressed`. */
export function messagesOf(error: unknown): string {
  const errors = new Set([error]);
  let text = "";
  for (const each of errors) {
    const message = messageOf(each);
    if (!text.includes(message)) text += text === "" ? message : `; ${message}`;
    if (!(each instanceof Error)) continue;
    const inner = INNER_ERRORS.flatMap((key): unknown => Reflect.get(each, key) ?? []);
    for (const one of inner) errors.add(one);
  }
  return text;
}

/** One line with both ends of the text. A message begins with the command or the condition, and ends with the cause. */
export function shortened(text: string, lengthMax = MESSAGE_MAX): string {
  const line = text.replaceAll(/\s+/g, " ").trim();
  if (line.length <= lengthMax) return line;
  return `${line.slice(0, lengthMax / 2)} … ${line.slice(-lengthMax / 2)}`;
}
