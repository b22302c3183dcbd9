/** Waits for the result of one release, and reports it. `weft deploy` and `weft rollback` both end here. */

import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import { shortList } from "../../base/text/short-list.ts";
import type { WhyAnswer, WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import {
  makingText,
  type ReleaseAnswer,
  type StackAddress,
} from "../../daemon/api/weft/stacks/stack-answers.ts";
import type { CommitAnswer } from "../../manager/releases/plan-answer.ts";
import { addressLines, openPortWarnings } from "../deploy/address-text.ts";
import { progressLines } from "../deploy/deploy-text.ts";
import { ProgressView } from "../deploy/progress-view.ts";
import { askDaemon } from "./ask-daemon.ts";
import { failureReport, isReturning } from "./failure-text.ts";
import { describeNamed, EXIT } from "./reports/why-text.ts";
import { awaitVerdict, type Wait } from "./reports/why-wait.ts";

/** The pause between two questions, as a multiple of an answer's time. So a large stack does not keep the manager busy. */
const PAUSE_FACTOR = 4;
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 1_000;
/** The time to recover for a service that a good release has not written. It may crash while another one restarts. */
const RECOVERY_MS_MAX = 60_000;

export interface ReleaseWait {
  readonly stack: string;
  readonly committed: CommitAnswer;
  readonly limitMs: number;
  /** Gets a path of the API. */
  readonly ask: (path: string) => Promise<unknown>;
  readonly clock: Wait["clock"];
  /** Gets the lines of the services at each question. */
  readonly watch: (lines: readonly string[]) => void;
}

export interface Outcome {
  readonly status: number;
  /** The report for standard output. */
  readonly lines: readonly string[];
  /** The last line of a command that fails. */
  readonly reason: string;
  readonly showsAddresses?: boolean;
}

interface State {
  readonly why: WhyAnswer;
  /** The stack's releases, the newest first. */
  readonly releases: readonly ReleaseAnswer[];
  readonly own: ReleaseAnswer | undefined;
}

/** Shows a release's progress and its result, and resolves with the exit status. `name` is the command's, as "weft deploy". */
export async function followRelease(
  name: string,
  host: string | undefined,
  init: Pick<ReleaseWait, "stack" | "committed" | "limitMs">,
): Promise<number> {
  const { stderr } = process;
  const isTerminal = stderr.isTTY && stderr.columns > 0 && process.env["TERM"] !== "dumb";
  const view = new ProgressView({ size: () => (isTerminal ? stderr : undefined), write: warn });
  warn("Waiting:\n");
  const { status, lines, reason, showsAddresses } = await awaitRelease({
    ...init,
    ask: (path) => askDaemon(host, path),
    clock: { monotonic: () => performance.now(), sleep },
    watch: (shown) => view.show(shown),
  }).catch(
    (error: unknown): Outcome => ({ status: EXIT.unknown, lines: [], reason: messageOf(error) }),
  );
  if (lines.length > 0) print(["", ...lines]);
  if (showsAddresses) await printAddresses(name, host, init.stack);
  if (status !== EXIT.well) warn(`${name}: ${plainText(reason)}\n`);
  return status;
}

/**
 * Waits for the release's outcome. The leader judges the release. After a good one, `weft why` decides the exit status,
 * because it also sees routes and nodes.
 */
export async function awaitRelease(wait: ReleaseWait): Promise<Outcome> {
  const { stack, committed, clock } = wait;
  const endMs = clock.monotonic() + wait.limitMs;
  const state = await awaitState(wait, endMs, isDecided);
  const { own } = state;
  if (own === undefined || own.Result === "replaced") return replaced(wait, state);
  if (own.Result === "failed") return await failed(wait, endMs, own);
  const recoveryEndMs = clock.monotonic() + RECOVERY_MS_MAX;
  const { answer, status, reason } = await awaitVerdict({
    ask: () => askWhy(wait),
    clock,
    limitMs: endMs - clock.monotonic(),
    report: () => {},
    givesUp: (why) =>
      own.Result === "good" && clock.monotonic() >= recoveryEndMs
        ? otherProblems(committed, why)
        : undefined,
    watch: (why, line) => wait.watch(linesOf(why, line)),
  });
  const report = { lines: describeNamed(answer), showsAddresses: status !== EXIT.unknown };
  if (!isDecided(state) && status !== EXIT.unknown) {
    const hasWayBack = state.releases.some(({ Result }) => Result === "good");
    const back = hasWayBack
      ? `. ${command("weft", "rollback", stack)} returns to the last good one`
      : "";
    const text = `the time of --wait is over, and the cluster continues release ${committed.Release}${back}`;
    return { ...report, status: status === EXIT.well ? EXIT.underWay : status, reason: text };
  }
  if (status !== EXIT.wrong) return { ...report, status, reason };
  // The problem may be that of a colleague's later release.
  const later = await askState(wait).catch(() => state);
  return later.releases[0] === later.own ? { ...report, status, reason } : replaced(wait, later);
}

/** The reason to end the wait, if only services that the release has not written keep it up, each with a problem. */
function otherProblems({ Release, Services }: CommitAnswer, why: WhyAnswer): string | undefined {
  const awaited = why.Services.filter(({ Deploy }) => Deploy === "pending");
  const isOther = ({ Name, Causes }: WhyService) =>
    Causes.length > 0 && Services.every((each) => each.Name !== Name || each.Action === "keep");
  if (why.Outdated || awaited.length === 0 || !awaited.every(isOther)) return undefined;
  return `release ${Release} is good, but there is a problem in ${shortList(awaited.map(({ Name }) => Name))}, which it has not changed`;
}

function isDecided({ own }: State): boolean {
  return own?.Result !== "under way" || own.Canary !== undefined;
}

function replaced({ committed, stack }: ReleaseWait, { own, releases: [last] }: State): Outcome {
  const later = last && last !== own && makingText(last.User, last.Number, last.Repeats);
  const cause = (own?.Result === "replaced" && own.Reason) || later || `${stack} is removed`;
  const lines = [plainText(`Release ${committed.Release} was replaced: ${cause}.`)];
  return { status: EXIT.wrong, lines, reason: "the release was replaced" };
}

/** The outcome of a failed release. It waits for the undo too, so that the old version serves when the command ends. */
async function failed(wait: ReleaseWait, endMs: number, own: ReleaseAnswer): Promise<Outcome> {
  const isLast = ({ releases }: State) => releases[0]?.Number === own.Number;
  const isOver = (state: State) => !isLast(state) || !state.why.Services.some(isReturning);
  const state = await awaitState(wait, endMs, isOver);
  const lines = failureReport(own, isLast(state) ? { ...state, stack: wait.stack } : undefined);
  return { status: EXIT.wrong, lines, reason: "the release has failed" };
}

/**
 * Asks until the state is final, or the time is over. It outlasts a restart of the daemon and an election. Rejects if no
 * question has had an answer in time.
 */
async function awaitState(
  wait: ReleaseWait,
  endMs: number,
  isFinal: (state: State) => boolean,
): Promise<State> {
  let state: State | undefined;
  for (;;) {
    const askedMs = wait.clock.monotonic();
    const isLate = askedMs >= endMs;
    let pauseMs = PAUSE_MS_MAX;
    try {
      state = await askState(wait);
      wait.watch(linesOf(state.why, "waiting for a leader", state.own));
      if (isFinal(state) && !state.why.Outdated) return state;
      pauseMs = Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (wait.clock.monotonic() - askedMs));
    } catch (error) {
      if (isLate && state === undefined) throw error;
      const line = `waiting for the manager: ${messageOf(error)}`;
      wait.watch(linesOf({ ...(state?.why ?? NOTHING), Outdated: true }, line, state?.own));
    }
    if (isLate && state !== undefined) return state;
    await wait.clock.sleep(Math.min(pauseMs, PAUSE_MS_MAX));
  }
}

const NOTHING: WhyAnswer = { Services: [], Nodes: [], Outdated: false };

async function askState(wait: ReleaseWait): Promise<State> {
  const releases = (await wait.ask(`${pathOf(wait.stack)}/releases`)) as readonly ReleaseAnswer[];
  const own = releases.find(({ Number: number }) => number === wait.committed.Release);
  return { releases, own, why: releases.length === 0 ? NOTHING : await askWhy(wait) };
}

/**
 * Asks `weft why` about the stack. It leaves out the services that the files lack, and the finished work that a rollback
 * does not repeat.
 */
async function askWhy({ ask, stack, committed }: ReleaseWait): Promise<WhyAnswer> {
  const why = (await ask(`/weft/why?name=${encodeURIComponent(stack)}`)) as WhyAnswer;
  const others = committed.Services.filter(
    ({ Action }) => Action === "left" || Action === "inactive" || Action === "job",
  );
  const isJudged = ({ Name }: WhyService) => others.every((service) => service.Name !== Name);
  return { ...why, Services: why.Services.filter(isJudged) };
}

function linesOf(
  { Services, Outdated }: WhyAnswer,
  state: string,
  own?: ReleaseAnswer,
): readonly string[] {
  return [
    ...progressLines(Services, own?.Failure?.Service),
    ...(Outdated ? [`  ${plainText(state)}`] : []),
  ];
}

/** Prints the stack's addresses. A failure here must not change the verdict. */
async function printAddresses(name: string, host: string | undefined, stack: string) {
  try {
    const addresses = (await askDaemon(
      host,
      `${pathOf(stack)}/addresses`,
    )) as readonly StackAddress[];
    if (addresses.length > 0) print(["", "Addresses:", ...addressLines(addresses)]);
    warn(openPortWarnings(addresses));
  } catch (error) {
    warn(`${name}: the addresses are unknown: ${plainText(messageOf(error))}\n`);
  }
}

export function pathOf(stack: string): string {
  return `/weft/stacks/${encodeURIComponent(stack)}`;
}

export function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}

export function warn(lines: string): void {
  process.stderr.write(lines);
}
