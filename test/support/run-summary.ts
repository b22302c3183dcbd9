/** What test/run.ts prints at the end: a table of the suites, and each file that failed. */
import { readFileSync } from "node:fs";
import { cpus } from "node:os";

export interface Counts {
  tests: number;
  passed: number;
  failed: number;
  cancelled: number;
  skipped: number;
  /** Sum of the files' durations. */
  durationMs: number;
}

export const NOTHING: Counts = {
  tests: 0,
  passed: 0,
  failed: 0,
  cancelled: 0,
  skipped: 0,
  durationMs: 0,
};

export interface SuiteResult extends Counts {
  readonly suite: string;
  /** The number of skipped tests by reason. */
  readonly skips: Map<string, number>;
  /** The failed tests with their errors, by file. */
  readonly failures: Map<string, readonly string[]>;
}

export interface Cost {
  readonly file: string;
  readonly processorMs: number;
  readonly durationMs: number;
}

export interface RunInit {
  readonly results: readonly SuiteResult[];
  readonly costs: readonly Cost[];
  readonly leftOut: readonly string[];
  readonly tookMs: number;
  /** The share of the processors' time that was used, from 0 to 1. */
  readonly busy: number;
}

/** Number of the most expensive files in the summary. */
const COSTS_SHOWN = 20;
/** The unit of the times in /proc. */
const TICK_MS = 10;

export function hasFailed({ failed, cancelled }: Counts): boolean {
  return failed + cancelled > 0;
}

export function add(totals: Counts, counts: Counts): void {
  totals.tests += counts.tests;
  totals.passed += counts.passed;
  totals.failed += counts.failed;
  totals.cancelled += counts.cancelled;
  totals.skipped += counts.skipped;
  totals.durationMs += counts.durationMs;
}

/** The end has the totals in the format of Node's runner. */
export function summaryOf({ results, costs, leftOut, tookMs, busy }: RunInit): string {
  const sum = (key: keyof Counts) => results.reduce((total, result) => total + result[key], 0);
  const rows = results.map(({ suite, tests, passed, failed, cancelled, skipped, durationMs }) => {
    const cells = [tests, passed, failed + cancelled, skipped].map((n) => String(n).padStart(8));
    const seconds = (durationMs / 1_000).toFixed(1).padStart(9);
    return `${suite.padEnd(9)}${cells.join("")}${seconds} s${tests === 0 ? "  (no tests)" : ""}`;
  });
  const skips = results.flatMap(({ suite, skips: reasons }) =>
    [...reasons].map(([reason, count]) => `skipped ${count} of ${suite}: ${reason}`),
  );
  const seconds = (ms: number) => `${(ms / 1_000).toFixed(0).padStart(6)} s`;
  const expensive = costs
    .toSorted((a, b) => b.processorMs - a.processorMs)
    .slice(0, COSTS_SHOWN)
    .map(
      ({ file, processorMs, durationMs }) =>
        `${seconds(processorMs)}${seconds(durationMs)}  ${file}`,
    );
  const lines = [
    `${"suite".padEnd(9)}   tests    pass    fail skipped     time`,
    ...rows,
    ...skips,
    ...(leftOut.length === 0 ? [] : [`not asked for: ${leftOut.join(", ")}`]),
    "",
    `     CPU    time  of the most expensive files, with the processors ${Math.round(busy * 100)} % busy`,
    ...expensive,
    ...results.flatMap(failuresOf),
    "",
    `ℹ tests ${sum("tests")}`,
    `ℹ pass ${sum("passed")}`,
    `ℹ fail ${sum("failed")}`,
    `ℹ cancelled ${sum("cancelled")}`,
    `ℹ skipped ${sum("skipped")}`,
    `ℹ duration_ms ${Math.round(tookMs)}`,
  ];
  return `\n${lines.join("\n")}\n`;
}

function failuresOf({ suite, failures }: SuiteResult): readonly string[] {
  return [...failures].flatMap(([file, tests]) => [
    "",
    `FAILED in ${suite}: ${file}`,
    ...tests.map((test) => `    ${test}`),
  ]);
}

/** Returns the share of the processors' time that was used after this call. */
export function measureProcessors(): () => number {
  const before = processorTimes();
  return () => {
    const after = processorTimes();
    return 1 - (after.idle - before.idle) / Math.max(1, after.all - before.all);
  };
}

/**
 * Returns a function for the CPU time of the child processes that have ended since its last call. That includes their own
 * children, such as a lab's daemons and Engines. It lacks the containers that still ran when their host was removed.
 */
export function measureChildren(): () => number {
  let countedMs = 0;
  return () => {
    // proc(5): cutime and cstime
    const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
    const beforeMs = countedMs;
    countedMs = (Number(fields[13]) + Number(fields[14])) * TICK_MS;
    return countedMs - beforeMs;
  };
}

function processorTimes(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const sum = (numbers: readonly number[]) => numbers.reduce((total, n) => total + n, 0);
  return {
    idle: sum(times.map(({ idle }) => idle)),
    all: sum(times.flatMap((each) => Object.values(each))),
  };
}
