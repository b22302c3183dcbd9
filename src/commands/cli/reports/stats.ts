/** `weft stats` */

import type { StatsAnswer } from "../../../daemon/api/weft/reports/stats-answer.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut } from "../options/actions.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describeStats, GROUPINGS } from "./stats-table.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
  by: {
    kind: "string",
    value: GROUPINGS.join("|"),
    help: "what a line of the table stands for; a task if a stack or service is named, otherwise a service",
  },
} as const satisfies OptionTable;

export const statsCommand: Command = {
  summary: "Show the CPU, memory and restarts of services, tasks or nodes",
  operands: "[STACK|SERVICE]",
  actions: { "--format json": { options: allBut(OPTIONS, "by") } },
  description: [
    "Asks every node to measure its running tasks for half a second. As in docker stats, 100% is one core, and memory is without the inactive page cache. A node's figures are those of its tasks. Works on every member.",
    "With a stack or a service it counts only their tasks. The JSON has services, tasks and nodes.",
  ],
  options: OPTIONS,
  examples: [
    "weft stats",
    "weft stats web",
    "weft stats --by node",
    "weft stats --format json | jq '.Tasks | max_by(.MemoryBytes)'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [service, extra] = operands;
    if (extra !== undefined) throw new UsageError("weft stats takes one stack or service at most");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const by = choiceOf(
      "by",
      GROUPINGS,
      options.by ?? (service === undefined ? "service" : "task"),
    );
    const query = service === undefined ? "" : `?service=${encodeURIComponent(service)}`;
    const answer = (await askDaemon(options.host, `/weft/stats${query}`)) as StatsAnswer;
    const text =
      format === "json"
        ? JSON.stringify(answer, undefined, 2)
        : describeStats(answer, by).join("\n");
    process.stdout.write(`${text}\n`);
    return 0;
  },
};
