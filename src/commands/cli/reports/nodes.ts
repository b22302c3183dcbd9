/** `weft nodes` */
import type { OverviewAnswer } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions } from "../options/options.ts";
import { describeNodes } from "./nodes-table.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const nodesCommand: Command = {
  summary: "List the cluster's nodes with their versions of Weft",
  description: [
    "Shows the version of Weft with which each node last connected to the leading manager. Works on every member.",
  ],
  options: OPTIONS,
  examples: ["weft nodes", "weft nodes --format json | jq -r '.[].Version' | sort -u"],
  async run(words) {
    const options = readOptions(OPTIONS, { words, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const { Nodes } = (await askDaemon(options.host, "/weft/overview")) as OverviewAnswer;
    const nodes = Nodes.toSorted((a, b) => a.Hostname.localeCompare(b.Hostname));
    const text =
      format === "json" ? JSON.stringify(nodes, undefined, 2) : describeNodes(nodes).join("\n");
    process.stdout.write(`${text}\n`);
    return 0;
  },
};
