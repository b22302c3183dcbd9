/** `weft volume` */
import type { VolumesAnswer } from "../../../daemon/api/weft/volumes-answer.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { dockerLine } from "../help/unknown-command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describeVolumes } from "./volume-table.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const volumeCommand: Command = {
  summary: "List the local volumes of all nodes, with their users",
  operands: "[ls | return VOLUME NODE | forget VOLUME NODE]",
  operandChoices: ["ls", "return", "forget"],
  description: [
    "Lists each node's named local volumes, with the tasks that use them and the replicas that have their data there. Run it on a manager.",
    "'weft volume return VOLUME NODE' restarts the tasks that have left that node's copy, on that node. Other replicas stay.",
    "'weft volume forget VOLUME NODE' gives up that node's copy as a replica's data, and ends the warning about it. It deletes no file.",
  ],
  options: OPTIONS,
  examples: [
    "weft volume ls",
    "weft volume return shop_data n2",
    "weft volume forget shop_data n2",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [verb = "ls", ...rest] = operands;
    if (verb === "forget" || verb === "return") await choose(options.host, verb, rest);
    else if (!["ls", "list"].includes(verb) || rest.length > 0) {
      const docker = dockerLine("volume", operands);
      throw new UsageError(
        `expected 'ls', 'return VOLUME NODE' or 'forget VOLUME NODE'. Docker's CLI does the rest:\n  ${docker}`,
      );
    }
    const answer = (await askDaemon(options.host, "/weft/volumes")) as VolumesAnswer;
    const text =
      format === "json" ? JSON.stringify(answer, undefined, 2) : describeVolumes(answer).join("\n");
    process.stdout.write(`${text}\n`);
    return 0;
  },
};

async function choose(
  host: string,
  verb: string,
  [volume, node, ...rest]: readonly string[],
): Promise<void> {
  if (volume === undefined || node === undefined || rest.length > 0) {
    throw new UsageError(`expected a volume and a node, as in '${verb} shop_data n2'`);
  }
  const query = new URLSearchParams({ volume, node }).toString();
  await askDaemon(host, `/weft/volumes/${verb}?${query}`, "POST");
}
