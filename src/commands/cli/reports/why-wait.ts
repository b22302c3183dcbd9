/** `weft why --wait`: asks until a deploy has a verdict. */
import { messageOf, NotFoundError } from "../../../base/errors.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { WhyAnswer, WhyService } from "../../../daemon/api/weft/reports/why-answer.ts";
import { askWithOutput } from "./late-output.ts";
import { EXIT } from "./why-text.ts";

const PAUSE_MS = 1_000;

export interface Wait {
  readonly ask: () => Promise<WhyAnswer>;
  readonly limitMs: number;
  /** The clock of the wait. The timers of a `Clock` would not keep the command's process alive. */
  readonly clock: { monotonic(): number; sleep(ms: number): Promise<unknown> };
  /** Gets a line whenever the state changes. */
  readonly report: (line: string) => void;
  /** Gets each answer, with that line. */
  readonly watch?: (answer: WhyAnswer, line: string) => void;
  /** Returns a reason if the wait should end at this answer. */
  readonly givesUp?: (answer: WhyAnswer) => string | undefined;
}

export interface Result {
  readonly answer: WhyAnswer;
  readonly status: number;
  /** Why the wait has ended. */
  readonly reason: string;
}

interface Verdict {
  /** The exit status if the wait ends here. */
  readonly status: number;
  readonly text: string;
  readonly isFinal?: true;
}

/**
 * Resolves with the last answer and the exit status. Rejects if the first question fails, as on a worker, or if the name
 * is gone. The wait outlasts other failures, such as a restart of the daemon.
 */
export async function awaitVerdict(wait: Wait): Promise<Result> {
  const { ask, limitMs, clock, report, watch, givesUp } = wait;
  const endMs = clock.monotonic() + limitMs;
  const judge = new DeployJudge();
  let answer = await askWithOutput(ask, clock);
  let verdict = judge.verdictOn(answer);
  report(verdict.text);
  watch?.(answer, verdict.text);
  while (!verdict.isFinal && clock.monotonic() < endMs) {
    const reason = givesUp?.(answer);
    if (reason !== undefined) return { answer, status: verdict.status, reason };
    await clock.sleep(PAUSE_MS);
    const before = verdict.text;
    try {
      answer = await askWithOutput(ask, clock);
      verdict = judge.verdictOn(answer);
    } catch (error) {
      if (error instanceof NotFoundError) throw error;
      answer = { ...answer, Outdated: true };
      verdict = { status: EXIT.unknown, text: `waiting for the manager: ${messageOf(error)}` };
    }
    if (verdict.text !== before) report(verdict.text);
    watch?.(answer, verdict.text);
  }
  const reason = verdict.isFinal ? verdict.text : "the time of --wait is over";
  if (!verdict.isFinal) report(reason);
  return { answer, status: verdict.status, reason };
}

/** Judges the answers of a wait. It remembers each rollback, because somebody's next deploy erases it from the answers. */
class DeployJudge {
  /** By service ID, whether a user had rolled it back before the wait. That rollback is the awaited change. */
  readonly #awaitsRollback = new Map<string, boolean>();
  readonly #rolledBack = new Set<string>();

  verdictOn({ Services, Nodes, Outdated }: WhyAnswer): Verdict {
    if (Outdated) return { status: EXIT.unknown, text: "waiting for a leader" };
    for (const service of Services) this.#noteRollback(service);
    const isRolledBack = ({ ID }: WhyService) => this.#rolledBack.has(ID);
    const failed = Services.filter(
      (one) => one.Deploy === "failed" || (one.Deploy === "done" && isRolledBack(one)),
    );
    if (failed.length > 0) {
      const texts = failed.map(
        (one) =>
          `the deploy of ${one.Name} ${isRolledBack(one) ? "was rolled back" : "has failed"}`,
      );
      return { status: EXIT.wrong, text: shortList(texts), isFinal: true };
    }
    const services = Services.filter(({ Deploy }) => Deploy !== "done");
    const nodes = Nodes.filter(({ Causes }) => Causes.length > 0);
    const awaited = [
      ...nodes.map(({ Hostname }) => `node ${Hostname}`),
      ...services.map(({ Name, Summary, Causes }) => `${Name} (${Causes[0]?.Problem ?? Summary})`),
    ];
    if (awaited.length === 0) return { status: EXIT.well, text: "settled", isFinal: true };
    const isWrong =
      nodes.length > 0 || services.some((one) => one.Causes.length > 0 || isRolledBack(one));
    return {
      status: isWrong ? EXIT.wrong : EXIT.underWay,
      text: `waiting for ${shortList(awaited)}`,
    };
  }

  #noteRollback({ ID, Rollback }: WhyService): void {
    const isAwaited = Rollback === "manual" && this.#awaitsRollback.get(ID) !== false;
    this.#awaitsRollback.set(ID, isAwaited);
    if (Rollback !== undefined && !isAwaited) this.#rolledBack.add(ID);
  }
}
