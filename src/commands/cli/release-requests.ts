/** The requests with which `weft deploy` and `weft rollback` plan and commit a release. */
import { constants, hostname, userInfo } from "node:os";
import { InvalidParameterError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import type { CommitAnswer, PlanAnswer } from "../../manager/releases/plan-answer.ts";
import { planLines } from "../deploy/deploy-text.ts";
import { askDaemon } from "./ask-daemon.ts";
import { warn } from "./release-wait.ts";
import { UsageError } from "./usage-error.ts";

/** The time after which the command fails. The request has all configs and secrets, which a slow line has to carry. */
const REQUEST_MS_MAX = 300_000;
const UNCHANGED = "No service has changed.";

/** Tells the user what a signal or an error leaves behind, and ends the programs that run. */
export class Ending {
  state = UNCHANGED;
  readonly #abort = new AbortController();
  readonly signal = this.#abort.signal;

  /** `name` is the command's, as "weft deploy". */
  constructor(name: string) {
    // A reader such as `head` must not end the command, because the exit status is its verdict.
    for (const output of [process.stdout, process.stderr])
      output.removeAllListeners("error").on("error", () => {});
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      process.once(signal, () => {
        this.#abort.abort();
        warn(`\n${name}: interrupted. ${this.state}\n`);
        process.exit(128 + constants.signals[signal]);
      });
    }
  }

  async guard(work: () => Promise<number>): Promise<number> {
    try {
      return await work();
    } catch (error) {
      if (error instanceof Error) error.message += `\n${this.state}`;
      throw error;
    }
  }

  async commit(stack: string, send: () => Promise<unknown>): Promise<CommitAnswer> {
    const list = command("weft", "releases", stack);
    this.state = `The cluster has the whole release, or none of it. ${list} shows which.`;
    const committed = (await send().catch((error: unknown) => {
      if (error instanceof InvalidParameterError) this.state = UNCHANGED;
      throw error;
    })) as CommitAnswer;
    this.state = `The cluster continues release ${committed.Release}. ${list} shows its result.`;
    return committed;
  }
}

/** Sends a request about releases. Rejects with an InvalidParameterError if the cluster has refused it. */
export async function askAboutReleases(
  host: string | undefined,
  path: string,
  json?: object,
): Promise<unknown> {
  try {
    if (json === undefined) return await askDaemon(host, path);
    return await askDaemon(host, path, "POST", { json, timeoutMs: REQUEST_MS_MAX });
  } catch (error) {
    throw error instanceof UsageError ? new InvalidParameterError(error.message) : error;
  }
}

/** Returns the plan, or throws its refusals. `what` names the refused thing, as "the file". */
export function withoutRefusals(plan: PlanAnswer, what: string): PlanAnswer {
  if (plan.Refusals.length === 0) return plan;
  // A renamed service meets the ports and host names of its earlier self.
  const Services = plan.Services.filter(({ Action }) => Action === "left");
  const refusals = plan.Refusals.map((refusal) => `  ${plainText(refusal)}`);
  throw new InvalidParameterError(
    [`the cluster refuses ${what}:`, ...refusals, ...planLines({ Services, Others: [] })].join(
      "\n",
    ),
  );
}

/** The user who deploys, as "ada@laptop". The manager cannot tell, because colleagues often log in as the same user. */
export function ownUser(): string {
  return `${process.env["SUDO_USER"] || userName()}@${hostname()}`;
}

/** The name of this process' user. A container's user may have no name. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return String(process.getuid?.());
  }
}
