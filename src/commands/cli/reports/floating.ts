/** `weft floating` */
import type { FloatingAnswer } from "../../../daemon/api/weft/mesh/floating-answer.ts";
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
import { describeFloating } from "./floating-table.ts";

/** Longer than the daemon waits for a move, which may include the user's program. */
const MOVE_TIMEOUT_MS = 60_000;

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const floatingCommand: Command = {
  summary: "List the floating addresses with their holders, or move one",
  operands: "[ls | move ADDRESS NODE]",
  actions: {
    ls: { options: ["host", "format"], isDefault: true },
    move: { options: ["host", "format"] },
  },
  description: [
    "Lists the addresses of the label weft.publish.floating, each with the node that holds it and the nodes that would take it over. Works on every member, also without a manager.",
    "'weft floating move ADDRESS NODE' passes an address to another node with its connections, and waits until that node holds it.",
  ],
  options: OPTIONS,
  examples: ["weft floating ls", "weft floating move 192.168.99.50 n2"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [verb = "ls", ...rest] = operands;
    if (verb === "move") await move(options.host, rest);
    else if (verb !== "ls" || rest.length > 0) {
      throw new UsageError("expected 'ls', or 'move ADDRESS NODE'");
    }
    const answer = (await askDaemon(options.host, "/weft/floating")) as FloatingAnswer;
    const lines = describeFloating(answer);
    const text = format === "json" ? JSON.stringify(answer, undefined, 2) : lines.join("\n");
    process.stdout.write(`${text}\n`);
    return 0;
  },
};

async function move(
  host: string | undefined,
  [address, node, ...rest]: readonly string[],
): Promise<void> {
  if (address === undefined || node === undefined || rest.length > 0) {
    throw new UsageError("expected an address and a node, as in 'move 192.168.99.50 n2'");
  }
  const query = new URLSearchParams({ address, node }).toString();
  await askDaemon(host, `/weft/floating/move?${query}`, "POST", { timeoutMs: MOVE_TIMEOUT_MS });
}
