/** `weft logs` */
import { setTimeout as sleep } from "node:timers/promises";
import { parseDuration } from "../../../base/text/duration.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { streamFromDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { MANAGER_HOST_OPTION } from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { LogReader } from "./log-reader.ts";

const OPTIONS = {
  follow: { kind: "boolean", short: "f", help: "continue with new lines, also those of new tasks" },
  since: {
    kind: "string",
    value: "TIME",
    help: "only lines after this time, as 10m or 2027-01-04T13:00",
  },
  tail: {
    kind: "string",
    short: "n",
    value: "COUNT",
    default: "all",
    help: "only the last lines of each task",
  },
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

export const logsCommand: Command = {
  summary: "Print the logs of a stack or of services, in order of time",
  operands: "STACK|SERVICE...",
  description: [
    "Each line begins with its time in UTC, its task and its node. Standard output gets both streams of the tasks. The order is as exact as the nodes' clocks.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "printed",
    1: "a name is unknown, or lines are missing, as those of a node that is down",
    2: "the command line is wrong",
  },
  examples: ["weft logs shop --since 10m", "weft logs shop_web shop_db --follow --tail 20"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.length === 0) throw new UsageError("expected a stack, or services");
    const { host, follow, since, tail } = readOptions(OPTIONS, { words: flags, env: process.env });
    if (!/^(all|\d{1,9})$/.test(tail))
      throw new UsageError(`--tail must be a number or all, not "${tail}"`);
    const sinceMs = since === undefined ? undefined : timeOf(since, Date.now());
    const reader = new LogReader({
      open: (query, after) => openLogs(host, operands, query, after),
      print,
      warn: (text) => void process.stderr.write(`weft logs: ${plainText(text)}\n`),
      sleep,
    });
    await reader.readEarlier(sinceMs, tail);
    if (follow) await reader.follow(sinceMs);
    return reader.isIncomplete ? 1 : 0;
  },
};

/** Reads a time in Docker's forms: a duration before now, seconds since 1970, or a date. A date without a zone is local. */
export function timeOf(text: string, nowMs: number): number {
  const durationMs = parseDuration(text);
  if (durationMs !== undefined && text !== "0") return nowMs - durationMs;
  if (/^\d{1,11}(\.\d+)?$/.test(text)) return Number(text) * 1_000;
  const atMs = /^\d{4}-\d\d-\d\d/.test(text)
    ? Date.parse(text.length === 10 ? `${text}T00:00` : text)
    : Number.NaN;
  if (Number.isNaN(atMs))
    throw new UsageError(
      `--since must be a duration such as 10m or 48h, or a time such as 2027-01-04T13:00, not "${text}"`,
    );
  return atMs;
}

async function openLogs(
  host: string | undefined,
  names: readonly string[],
  own: Readonly<Record<string, string>>,
  after: readonly (readonly string[])[] | undefined,
) {
  const query = new URLSearchParams({
    stdout: "1",
    stderr: "1",
    timestamps: "1",
    details: "1",
    ...own,
  });
  for (const name of names) query.append("name", name);
  for (const position of after ?? []) query.append("after", position.join());
  const path = after === undefined ? "/weft/logs" : "/weft/logs/further";
  return await streamFromDaemon(host, `${path}?${query.toString()}`, new AbortController().signal);
}

async function print(text: string): Promise<void> {
  await new Promise((resolve) => process.stdout.write(text, resolve));
}
