/** `make search`: runs random cases until its time is over. A free core goes to the search that is furthest behind its share. */
import { randomInt } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type Needs, runJobs } from "./jobs.ts";
import { type CaseWord, REPLAY_LINE, replayLine } from "./replay-line.ts";
import { failureText, minutesText, type Runner } from "./runner.ts";

const MINUTE_MS = 60_000;
/** A search ends after so many findings. More of them usually have one cause. */
const FINDINGS_MAX = 5;

/** The words that decide one run of a driver, such as a seed or a file. */
type Case = readonly string[];

export interface Search extends Needs {
  readonly name: string;
  readonly needsRoot?: true;
  /** Its weight when the time is shared. */
  readonly share: number;
  /** A case begins only if `min` minutes are left. After `max` minutes it counts as hung, which is a finding. */
  readonly minutes: { readonly min: number; readonly max: number };
  /** They run in random order. The function is called again when all have begun. */
  readonly cases: () => readonly Case[] | Promise<readonly Case[]>;
  /** The words that every case begins with, for the check of a replay. */
  readonly usage: readonly CaseWord[];
  readonly argv: (words: Case) => readonly string[];
  /** Matches the driver's line for a fault. Such a line counts even if the case is cut off later. */
  readonly fault?: RegExp;
}

interface Progress extends Search {
  readonly left: Case[];
  usedMs: number;
  begun: number;
  passed: number;
  /** The lines that replay the failed cases. */
  readonly findings: string[];
  /** The cases that the end of the time has interrupted. */
  readonly cutOff: string[];
}

/** Resolves with whether a case has passed and none has failed. */
export async function search(
  searches: readonly Search[],
  minutes: number,
  runner: Runner,
): Promise<boolean> {
  const { cores, clock, print } = runner;
  const all = searches.map(
    (each): Progress => ({
      ...each,
      left: [],
      usedMs: 0,
      begun: 0,
      passed: 0,
      findings: [],
      cutOff: [],
    }),
  );
  print(
    `Searching for ${minutes} min on ${cores} cores. The output goes to ${runner.logDirectory}`,
  );
  const endsAt = clock.monotonic() + minutes * MINUTE_MS;
  const mayBegin = ({ minutes: { min }, findings }: Progress) =>
    !runner.interrupt.aborted &&
    findings.length < FINDINGS_MAX &&
    clock.monotonic() + min * MINUTE_MS < endsAt;
  await runJobs(
    cores,
    () => all.filter(mayBegin).sort((a, b) => a.usedMs / a.share - b.usedMs / b.share),
    async (progress) => {
      // Without this advance, all free cores would go to one search.
      const [advanceMs, begunAt] = [progress.minutes.min * MINUTE_MS, clock.monotonic()];
      progress.usedMs += advanceMs;
      await runCase(progress, await nextCase(progress), endsAt, runner);
      progress.usedMs += clock.monotonic() - begunAt - advanceMs;
    },
  );
  print(summaryOf(all).join("\n"));
  if (all.some(({ findings }) => findings.length > 0)) return false;
  if (all.some(({ passed }) => passed > 0)) return true;
  print("The search fails, because no case has ended. Give it more minutes.");
  return false;
}

async function nextCase({ left, cases }: Progress): Promise<Case> {
  if (left.length === 0) left.splice(0, Number.POSITIVE_INFINITY, ...(await cases()));
  return left.splice(randomInt(left.length), 1).flat();
}

async function runCase(
  progress: Progress,
  words: Case,
  endsAt: number,
  runner: Runner,
): Promise<void> {
  const { logDirectory, interrupt, clock, run, print } = runner;
  const { name, minutes, argv, fault } = progress;
  const named = [name, ...words];
  const logFile = join(logDirectory, `${name.replaceAll("/", "-")}-${++progress.begun}.log`);
  const [leftMs, hangsMs] = [endsAt - clock.monotonic(), minutes.max * MINUTE_MS];
  const limit = new AbortController();
  const timer = clock.timer("case", Math.max(0, Math.min(leftMs, hangsMs)), () => limit.abort());
  print(`${minutesText(leftMs)} left: ${named.join(" ")}`);
  const signal = AbortSignal.any([interrupt, limit.signal]);
  const { outcome, output } = await run(argv(words), logFile, signal);
  timer.cancel();

  const hangs = limit.signal.aborted && hangsMs < leftMs;
  const cause = fault?.exec(output)?.[0] ?? (hangs ? `no end in ${minutes.max} min` : undefined);
  const ownLine = REPLAY_LINE.exec(output)?.[0];
  if (outcome === "failed" || cause !== undefined || ownLine !== undefined) {
    const line = ownLine ?? replayLine(named, cause ?? `see ${logFile}`);
    progress.findings.push(line);
    print(`FOUND: ${line}\n${failureText(output, logFile)}`);
  } else if (outcome === "cut off") progress.cutOff.push(named.join(" "));
  else {
    progress.passed += 1;
    rmSync(logFile, { force: true });
  }
}

function summaryOf(all: readonly Progress[]): readonly string[] {
  const width = Math.max(...all.map(({ name }) => name.length));
  const rows = all.map(({ name, usedMs, begun, passed, findings, minutes }) => {
    const result =
      begun === 0
        ? `not run: a case needs a free core with over ${minutes.min} min left`
        : `${passed} passed, ${findings.length} failed`;
    return `${name.padEnd(width)} ${minutesText(usedMs)}  ${result}`;
  });
  const cutOff = all
    .flatMap((each) => each.cutOff)
    .map((text) => `cut off without a result: ${text}`);
  const findings = new Set(all.flatMap((each) => each.findings));
  return ["", ...rows, ...cutOff, `findings: ${findings.size}`, ...findings];
}
