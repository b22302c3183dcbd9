/**
 * Runs test suites and summarizes the results: `node test/run.ts unit netns e2e`, or single files. Without arguments it
 * runs all of CI's suites but `slow`, and `--except` leaves out the named ones too.
 * Each file runs once, even if another one fails. Skipped tests are listed with their reasons.
 */
import { existsSync, globSync, rmSync, statSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative, resolve } from "node:path";
import { run } from "node:test";
import { spec } from "node:test/reporters";
import { systemClock, within } from "../src/base/clock.ts";
import { lastLines } from "../src/lab/process.ts";
import { CI_SUITES, OTHER_SUITES, type PoolName, type Suite } from "./runs/table.ts";
import { isForbiddenSkip, skipReasonOf } from "./support/allowed-skips.ts";
import {
  type FailureReport,
  failureReport,
  messagesOf,
  shortened,
} from "./support/failure-report.ts";
import { isModuleFile, moduleFiles, sourceOf } from "./support/module-files.ts";
import { killRunOf } from "./support/overdue.ts";
import {
  add,
  type Cost,
  type Counts,
  hasFailed,
  measureChildren,
  measureProcessors,
  NOTHING,
  type SuiteResult,
  summaryOf,
} from "./support/run-summary.ts";
import { scratchInMemory } from "./support/scratch.ts";

/** A larger young generation saves garbage collections, and takes memory. */
const HEAP = "--max-semi-space-size=64";

const SUITES: Readonly<Record<string, Suite>> = { ...CI_SUITES, ...OTHER_SUITES };
const DEFAULT_SUITES = Object.keys(CI_SUITES).filter((suite) => suite !== "slow");

/**
 * Files at a time. Tests with hosts often wait, so there are more of them than processors. When one pool is finished,
 * the other one gets its share. Tests with hosts that run alone get no further share. The summary shows how busy the processors were.
 */
const AT_A_TIME: Readonly<Record<PoolName, number>> = {
  processes: Math.max(1, availableParallelism() - 1),
  hosts: availableParallelism() + 1,
};

const scratch = scratchInMemory();
const ENVIRONMENTS: Readonly<Record<PoolName, NodeJS.ProcessEnv>> = {
  processes: scratch === undefined ? {} : { TMPDIR: scratch },
  hosts: {},
};

/** A cache of compiled code for the hundreds of processes that load the same files. */
process.env["NODE_COMPILE_CACHE"] ??= join(process.cwd(), ".weft-lab", "compiled");

/** The Engine, its CLI and runc are Go programs. With more memory they need a sixth less CPU time. */
process.env["GOGC"] ??= "400";

/** The longest files start first, so that none of them runs alone at the end. */
const LONGEST_FIRST = [
  // It may have to build a root file system before its hosts can start.
  "test/e2e/services.test.ts",
  "test/e2e/survive.test.ts",
  "test/compat/compat.test.ts",
  "test/e2e/managers.test.ts",
  "test/e2e/extended/networks.test.ts",
  "test/e2e/extended/services.test.ts",
  // It may have to build root file systems too.
  "test/netns/slow/proxy-releases.test.ts",
  "test/netns/slow/floating-flows.test.ts",
  "test/soak/slow/seed.test.ts",
  "test/sim/slow/units.test.ts",
  ...[
    "manual",
    "floating",
    "patch-day",
    "images",
    "host-names",
    "any-task",
    "why",
    "floating-connections",
    "findings",
    "certificates",
    "ui",
    "volume-move",
    "task-choice",
    "gossip",
    "same-as-swarm",
    "volumes",
    "timing",
    "upgrade",
    "changed-payloads",
    "metrics",
    "lost-managers",
    "manager-upgrade",
  ].map((name) => `test/e2e/slow/${name}.test.ts`),
  // The pool "processes" gets little CPU time beside the files above. Its costliest file would then near its time limit.
  ".weft-lab/modules/dispatcher.test.ts",
  ".weft-lab/modules/agent.test.ts",
  "test/sim/cluster/seeds.test.ts",
];
/** Ends a test file that left something open. */
const LEFT_OPEN = resolve("test/support/left-open.ts");
/** The totals that Node's runner prints after each run. The summary replaces them. */
const TOTALS = /^ℹ (tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) [\d.]+\n/gm;
/** The test file in Node's diagnostic for an error after a test's end. */
const LATE_SOURCE = / at (\S+\.test\.ts):\d+:\d+ generated asynchronous activity/;
interface Pool {
  readonly name: PoolName;
  readonly files: readonly string[];
  readonly timeoutMs: number;
  readonly suiteOf: ReadonlyMap<string, SuiteResult>;
  readonly results: readonly SuiteResult[];
  readonly byFile: Map<string, Counts>;
}

/** The logs of failed files stay here. */
const LOGS = ".weft-lab/logs";
/** A cancelled file is killed after this further time. */
const CANCELLING_MS = 30_000;

const isExcept = process.argv[2] === "--except";
const args = process.argv.slice(isExcept ? 3 : 2);
const askedFiles = args.filter(existsSync).map((file) => relative(process.cwd(), resolve(file)));
const asked = args.filter((arg) => !existsSync(arg));
const names =
  isExcept || args.length === 0 ? DEFAULT_SUITES.filter((suite) => !asked.includes(suite)) : asked;
const unknown = asked.find((name) => !Object.hasOwn(SUITES, name));
if (unknown !== undefined) {
  process.stderr.write(
    `${unknown} is no suite, and no such file exists in ${process.cwd()}.\nusage: node test/run.ts [--except] [${Object.keys(SUITES).join("|")}|FILE]…\n`,
  );
  process.exit(2);
}
const startedAt = performance.now();
const busyShare = measureProcessors();
const endedProcessorMs = measureChildren();
const costs: Cost[] = [];
const print = (text: string): void => void process.stdout.write(text);
const processes = poolOf("processes");
const hosts = poolOf("hosts");
const stray = askedFiles.find((file) => !processes.suiteOf.has(file) && !hosts.suiteOf.has(file));
if (stray !== undefined) {
  process.stderr.write(`${stray} is no test file of a suite. Name files that end in .test.ts.\n`);
  process.exit(2);
}
for (const { results, files } of [processes, hosts]) {
  const title = results.map(({ suite }) => suite).join(", ");
  if (files.length > 0) print(`── ${title}: ${files.length} files\n`);
}
const [ofProcesses, ofHosts] = [[...processes.files], [...hosts.files]];
await Promise.all([
  ...lanes(AT_A_TIME.hosts, async () => {
    await runAll(hosts, ofHosts);
    await runAll(processes, ofProcesses);
  }),
  ...lanes(ofProcesses.length === 0 ? 0 : AT_A_TIME.processes, async () => {
    await runAll(processes, ofProcesses);
    await runAll(hosts, ofHosts);
  }),
]);
const results = [processes, hosts].flatMap(summedUp);
const wantedSuites = results.map(({ suite }) => suite);
print(
  summaryOf({
    results,
    costs,
    leftOut: Object.keys(CI_SUITES).filter((suite) => !wantedSuites.includes(suite)),
    tookMs: performance.now() - startedAt,
    busy: busyShare(),
  }),
);
// A process that a killed file left behind may hold a pipe open.
process.stdout.write("", () => process.exit(results.some(hasFailed) ? 1 : 0));

/** The requested suites and files of the pool. */
function poolOf(name: PoolName): Pool {
  const wanted = Object.entries(SUITES)
    .filter(([, { pool }]) => pool === name)
    .map(([suite, init]) => {
      const found = globSync(init.pattern);
      const isWhole = names.includes(suite);
      const some = isWhole ? found : found.filter((file) => askedFiles.includes(file));
      return {
        suite,
        ...init,
        found: some,
        started: isWhole && init.byModule ? moduleFiles(some) : some,
      };
    })
    .filter(({ suite, found }) => names.includes(suite) || found.length > 0);
  const suiteOf = new Map<string, SuiteResult>();
  const results = wanted.map(({ suite, found, started }) => {
    const result = { suite, ...NOTHING, skips: new Map(), failures: new Map() };
    for (const file of [...found, ...started]) suiteOf.set(file, result);
    return result;
  });
  return {
    name,
    files: inOrder(wanted.flatMap(({ started }) => started)),
    // One limit for all suites that run together.
    timeoutMs: Math.min(...wanted.map(({ timeoutMs }) => timeoutMs)),
    suiteOf,
    results,
    byFile: new Map(),
  };
}

function lanes(count: number, run: () => Promise<void>): readonly Promise<void>[] {
  return Array.from({ length: count }, run);
}

/** Runs the remaining files one after the other. */
async function runAll(pool: Pool, left: string[]): Promise<void> {
  for (let file = left.shift(); file !== undefined; file = left.shift()) await runFile(pool, file);
}

function summedUp({ byFile, suiteOf, results: ofPool }: Pool): readonly SuiteResult[] {
  for (const [file, counts] of byFile) {
    const suite = suiteOf.get(file);
    if (suite !== undefined) add(suite, counts);
  }
  return ofPool;
}

/** The rest is ordered by size, because longer files usually run longer. */
function inOrder(files: readonly string[]): readonly string[] {
  const rest = files
    .filter((file) => !LONGEST_FIRST.includes(file))
    .sort((a, b) => statSync(b).size - statSync(a).size || (a < b ? -1 : 1));
  return [...LONGEST_FIRST.filter((file) => files.includes(file)), ...rest];
}

/**
 * Runs a file, records its result, and prints its output in one piece, because others run at the same time.
 */
async function runFile(pool: Pool, file: string): Promise<void> {
  const { byFile, suiteOf, timeoutMs } = pool;
  // A file that ends without a result has failed.
  byFile.set(file, { ...NOTHING, tests: 1, failed: 1 });
  const logs = join(LOGS, `${file.replaceAll("/", "-")}.${Date.now()}`);
  const events = run({
    files: [file],
    timeout: timeoutMs,
    execArgv: [HEAP, "--import", LEFT_OPEN],
    env: { ...process.env, ...ENVIRONMENTS[pool.name], WEFT_LAB_LOGS: resolve(logs) },
  });
  const failedTests: string[] = [];
  let source = sourceOf(file);
  const failedSources = new Set<string>();
  events.on("test:start", ({ name, nesting }) => {
    if (isModuleFile(file) && nesting === 0) source = sourceOf(name);
  });
  // Node fails the whole file for an error after a test's end, and only a diagnostic has the cause.
  let late: { readonly message: string; readonly source: string | undefined } | undefined;
  events.on("test:diagnostic", ({ message }) => {
    if (message.startsWith("Error: ")) late ??= { message, source: LATE_SOURCE.exec(message)?.[1] };
  });
  // Later failures in a file often follow from the first one.
  let report: FailureReport | undefined;
  let stderr = "";
  events.on("test:stderr", ({ message }) => {
    stderr += message;
  });
  events.on("test:fail", ({ name, details: { error } }) => {
    report ??= failureReport(logs);
    // A suite fails with its tests.
    const type = "failureType" in error ? error.failureType : undefined;
    if (type === "subtestsFailed") return;
    // A failed hook cancels all tests of its suite, and only the hook has the cause.
    if (type === "cancelledByParent" && failedTests.length > 0) return;
    // Node's message for a process that has crashed is only "test failed".
    const hasCrashed = "exitCode" in error;
    const crash = hasCrashed ? (late?.message ?? lastLines(stderr)) : "";
    if (hasCrashed) source = late?.source ?? source;
    const title = name === file ? source : name;
    failedTests.push(`${title}: ${shortened(`${messagesOf(error.cause ?? error)} ${crash}`)}`);
    failedSources.add(source);
    // The run may be cut off before the file's output is printed.
    if (failedTests.length === 1) print(`✖ ${source}: ${failedTests[0]}\n`);
  });
  const forbiddenSkips: string[] = [];
  events.on("test:pass", ({ name, ...marks }) => {
    const reason = skipReasonOf(marks);
    if (reason === undefined) return;
    const skips = suiteOf.get(file)?.skips;
    skips?.set(reason, (skips.get(reason) ?? 0) + 1);
    if (isForbiddenSkip(reason))
      forbiddenSkips.push(`${name}: this run allows no such skip: ${reason}`);
  });
  events.on("test:summary", ({ file: of, counts, duration_ms: durationMs }) => {
    if (of !== undefined) byFile.set(file, countsOf(counts, durationMs));
  });
  let text = "";
  const reading = (async () => {
    for await (const chunk of events.compose(spec)) text += String(chunk);
  })();
  if (!(await within(systemClock, timeoutMs + CANCELLING_MS, reading))) {
    report ??= failureReport(logs);
    killRunOf(file);
    byFile.set(file, { ...NOTHING, tests: 1, failed: 1, durationMs: timeoutMs });
    failedTests.push(`the file did not end within ${timeoutMs / 1_000} s, and was killed`);
    text += `✖ ${failedTests.at(-1)}\n`;
  }
  // Node counts only tests. It leaves out a suite that fails while it loads, or in its last hook.
  const counted = byFile.get(file) ?? NOTHING;
  costs.push({ file, processorMs: endedProcessorMs(), durationMs: counted.durationMs });
  if (!hasFailed(counted)) byFile.set(file, { ...counted, failed: failedTests.length });
  print(`\n── ${file}\n${text.replaceAll(TOTALS, "")}`);
  if (report === undefined) rmSync(logs, { recursive: true, force: true });
  else print(`\nAt the first failure, ${report.long.join("\n")}\n`);
  const counts = byFile.get(file) ?? NOTHING;
  byFile.set(file, { ...counts, failed: counts.failed + forbiddenSkips.length });
  failedTests.push(...forbiddenSkips, ...(report?.short ?? []));
  const named = failedSources.size === 0 ? sourceOf(file) : [...failedSources].join(", ");
  if (hasFailed(byFile.get(file) ?? NOTHING)) suiteOf.get(file)?.failures.set(named, failedTests);
}

function countsOf(
  counts: {
    readonly tests: number;
    readonly passed: number;
    readonly cancelled: number;
    readonly skipped: number;
    readonly todo: number;
  },
  durationMs: number,
): Counts {
  const { tests, passed, cancelled, skipped, todo } = counts;
  const failed = tests - passed - skipped - todo - cancelled;
  return { tests, passed, cancelled, skipped, failed, durationMs };
}
