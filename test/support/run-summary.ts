/** What test/run.ts prints at the end: a table of the suites, and each file that failed. */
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

export interface RunInit {
  readonly results: readonly SuiteResult[];
  readonly durationsMs: ReadonlyMap<string, number>;
  readonly leftOut: readonly string[];
  readonly tookMs: number;
  /** The share of the processors' time that was used, from 0 to 1. */
  readonly busy: number;
}

/** Number of slowest files in the summary. */
const SLOWEST_SHOWN = 12;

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
export function summaryOf({ results, durationsMs, leftOut, tookMs, busy }: RunInit): string {
  const sum = (key: keyof Counts) => results.reduce((total, result) => total + result[key], 0);
  const rows = results.map(({ suite, tests, passed, failed, cancelled, skipped, durationMs }) => {
    const cells = [tests, passed, failed + cancelled, skipped].map((n) => String(n).padStart(8));
    const seconds = (durationMs / 1_000).toFixed(1).padStart(9);
    return `${suite.padEnd(9)}${cells.join("")}${seconds} s${tests === 0 ? "  (no tests)" : ""}`;
  });
  const skips = results.flatMap(({ suite, skips: reasons }) =>
    [...reasons].map(([reason, count]) => `skipped ${count} of ${suite}: ${reason}`),
  );
  const slow = [...durationsMs]
    .sort(([, a], [, b]) => b - a)
    .slice(0, SLOWEST_SHOWN)
    .map(([file, ms]) => `${(ms / 1_000).toFixed(0).padStart(5)} s  ${file}`);
  const lines = [
    `${"suite".padEnd(9)}   tests    pass    fail skipped     time`,
    ...rows,
    ...skips,
    ...(leftOut.length === 0 ? [] : [`not asked for: ${leftOut.join(", ")}`]),
    "",
    `slowest, with the processors ${Math.round(busy * 100)} % busy:`,
    ...slow,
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

function processorTimes(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((cpu) => cpu.times);
  const sum = (numbers: readonly number[]) => numbers.reduce((total, n) => total + n, 0);
  return {
    idle: sum(times.map(({ idle }) => idle)),
    all: sum(times.flatMap((each) => Object.values(each))),
  };
}
