/** Commands that show a report about this node's peers, or replace the keys that they share. */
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

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export interface KeyReport<Answer> extends Pick<Command, "summary" | "description" | "examples"> {
  /** The API's path of the report. The one that replaces the keys is below it. */
  readonly path: string;
  /** The operand that replaces the keys. */
  readonly rotate: "rotate-key" | "rotate-keys";
  /** Printed after that. The JSON is the report. */
  readonly rotated: string;
  /** Further operands. Each is a path below the report's that changes a setting, and the report follows. */
  readonly switches?: readonly string[];
  /** The report as a table. */
  readonly describe: (answer: Answer) => readonly string[];
}

export function keyReportCommand<Answer>(report: KeyReport<Answer>): Command {
  const { path, rotate, rotated, switches = [], describe, ...texts } = report;
  const names = [...switches, rotate];
  return {
    ...texts,
    operands: `[${names.join("|")}]`,
    actions: {
      ...Object.fromEntries(switches.map((name) => [name, { options: ["host", "format"] }])),
      [rotate]: { options: ["host", "format"] },
    },
    options: OPTIONS,
    async run(words) {
      const { operands, flags } = splitWords(OPTIONS, words);
      const options = readOptions(OPTIONS, { words: flags, env: process.env });
      const format = choiceOf("format", TABLE_FORMATS, options.format);
      const [action, ...more] = operands;
      if (more.length > 0 || (action !== undefined && !names.includes(action))) {
        const known =
          names.length === 1 ? `the only one is ${rotate}` : `expected one of ${names.join(", ")}`;
        throw new UsageError(`unknown action '${operands.join(" ")}'; ${known}`);
      }
      if (action !== undefined) await askDaemon(options.host, `${path}/${action}`, "POST");
      if (action === rotate && format === "table") {
        process.stdout.write(`${rotated}\n`);
        return 0;
      }
      const answer = (await askDaemon(options.host, path)) as Answer;
      const text =
        format === "json" ? JSON.stringify(answer, undefined, 2) : describe(answer).join("\n");
      process.stdout.write(`${text}\n`);
      return 0;
    },
  };
}
