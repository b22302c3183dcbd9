/** `weft why` */

import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../base/errors.ts";
import { parseDuration } from "../../../base/text/duration.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import type { WhyAnswer } from "../../../daemon/api/weft/reports/why-answer.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describeCluster, describeNamed, EXIT, exitStatusOf } from "./why-text.ts";
import { awaitVerdict, type Result, type Wait } from "./why-wait.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
  wait: {
    kind: "string",
    value: "DURATION",
    help: "wait at most this long for the last deploy to settle, as 5m",
  },
} as const satisfies OptionTable;

export const whyCommand: Command = {
  summary: "Say why a service does not work, and what to do",
  operands: "[SERVICE|STACK|NODE]",
  description: [
    "With the name of a service, stack or node, says what is wrong with it and what to do, or that all is well. Without one, shows every node and service that has a problem. Works on every manager.",
    "With --wait, it ends when all tasks run the deployed version without a problem, and all jobs are complete. It fails if the deploy was paused or rolled back, if only a user can end a problem, or if the time is over.",
    "It checks tasks, health checks, ports, tunnels and the statuses of host names. It also reads the nodes' reports on disks, firewalls, limits and failed connections. It does not check the content of answers, or what no client has tried. 'weft doctor' checks a host's routes and encryption.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.well]:
      "no problem. That includes remarks, finished jobs, held services and those with 0 replicas",
    [EXIT.wrong]: "a problem or a warning, or a deploy that has failed",
    2: "the command line is wrong",
    [EXIT.unknown]:
      "could not tell: there is no such name, no manager answers, or its state is outdated",
    [EXIT.underWay]: "no problem so far, but tasks are starting or being updated",
  },
  examples: [
    "weft why web",
    "weft why",
    "weft why shop --wait 5m",
    "weft why --format json | jq '.Services[].Causes[]'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.length > 1) throw new UsageError("expected at most one service, stack or node");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [name] = operands;
    const result = await examine(options.host, name, options.wait);
    if (result === undefined) return EXIT.unknown;
    const { answer, status } = result;
    const lines = name === undefined ? describeCluster(answer) : describeNamed(answer);
    const text = format === "json" ? JSON.stringify(answer, undefined, 2) : lines.join("\n");
    process.stdout.write(`${text}\n`);
    return status;
  },
};

export function limitOf(wait: string): number {
  const limitMs = parseDuration(wait);
  if (limitMs === undefined)
    throw new UsageError(`--wait must be a duration such as 90s or 5m, not "${wait}"`);
  return limitMs;
}

/** Prints an error itself, because the usual exit status of an error would mean that the service is broken. */
async function examine(
  host: string | undefined,
  name: string | undefined,
  wait: string | undefined,
): Promise<Omit<Result, "reason"> | undefined> {
  try {
    if (wait !== undefined)
      return await awaitDeploy(host, name, { limitMs: limitOf(wait), report });
    const answer = await askWhy(host, name);
    return { answer, status: exitStatusOf(answer) };
  } catch (error) {
    if (error instanceof UsageError) throw error;
    report(messageOf(error));
    return undefined;
  }
}

export function awaitDeploy(
  host: string | undefined,
  name: string | undefined,
  wait: Omit<Wait, "ask" | "clock">,
): Promise<Result> {
  const clock = { monotonic: () => performance.now(), sleep };
  return awaitVerdict({ ...wait, ask: () => askWhy(host, name), clock });
}

async function askWhy(host: string | undefined, name: string | undefined): Promise<WhyAnswer> {
  const query = name === undefined ? "" : `?${new URLSearchParams({ name }).toString()}`;
  return (await askDaemon(host, `/weft/why${query}`)) as WhyAnswer;
}

function report(line: string): void {
  process.stderr.write(`weft why: ${plainText(line)}\n`);
}
