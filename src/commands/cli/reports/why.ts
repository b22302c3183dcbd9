/** `weft why` */
import { messageOf } from "../../../base/errors.ts";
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
import { describeCluster, describeService, EXIT, exitStatusOf } from "./why-text.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const whyCommand: Command = {
  summary: "Say why a service does not work, and what to do",
  operands: "[SERVICE]",
  description: [
    "With a service's name or ID, says what is wrong with that service and what to do, or that all is well. Without one, shows every node and service that has a problem. Works on every manager.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.well]: "no problem. That includes finished jobs, held services and those with 0 replicas",
    [EXIT.wrong]: "a problem or a warning",
    2: "the command line is wrong",
    [EXIT.unknown]:
      "could not tell: there is no such service, no manager answers, or its state is outdated",
    [EXIT.underWay]: "no problem so far, but tasks are starting or being updated",
  },
  examples: ["weft why web", "weft why", "weft why --format json | jq '.Services[].Causes[]'"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.length > 1) throw new UsageError("expected at most one service");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [service] = operands;
    const answer = await ask(options.host, service);
    if (answer === undefined) return EXIT.unknown;
    const lines =
      service === undefined ? describeCluster(answer) : answer.Services.flatMap(describeService);
    const text = format === "json" ? JSON.stringify(answer, undefined, 2) : lines.join("\n");
    process.stdout.write(`${text}\n`);
    return exitStatusOf(answer);
  },
};

/** Prints the error itself, because the usual exit status of an error would mean that the service is broken. */
async function ask(host: string, service: string | undefined): Promise<WhyAnswer | undefined> {
  const query = service === undefined ? "" : `?service=${encodeURIComponent(service)}`;
  try {
    return (await askDaemon(host, `/weft/why${query}`)) as WhyAnswer;
  } catch (error) {
    if (error instanceof UsageError) throw error;
    process.stderr.write(`weft why: ${messageOf(error)}\n`);
    return undefined;
  }
}
