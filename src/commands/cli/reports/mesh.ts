/** `weft mesh` */
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "../../../base/errors.ts";
import type { MeshAnswer } from "../../../daemon/api/weft/mesh/mesh-answer.ts";
import type { Command } from "../command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { askKernels } from "./ask-kernels.ts";
import { describeMesh, describeService } from "./mesh-table.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
  watch: { kind: "boolean", help: "print again every second, until Ctrl-C" },
} as const satisfies OptionTable;

const WATCH_MS = 1_000;
const HOME_AND_CLEAR = "\x1b[H\x1b[2J";

export const meshCommand: Command = {
  summary: "Show how each node's kernel balances published ports",
  operands: "[SERVICE]",
  description: [
    "Reads the rules back from every node's kernel. For each published port and node it shows how many endpoints get new connections (live), only keep the connections that they have (draining), or get none (hidden: they are starting, have ended, or cannot be reached), the number of connections, and whether the kernel has the latest revision.",
    "With a service's name or ID it shows each endpoint of that service, with one column for each node.",
    "What is wrong with a service follows the table. While no manager answers, it shows only this node's kernel.",
  ],
  options: OPTIONS,
  examples: [
    "weft mesh",
    "weft mesh web --watch",
    "weft mesh --format json | jq '.Services[].Ports[].Endpoints[].Kernels'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.length > 1) throw new UsageError("expected at most one service");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [service = ""] = operands;
    const show = async () => {
      const text = await readMesh(options.host, service, format);
      const isScreen = options.watch && process.stdout.isTTY;
      process.stdout.write(isScreen ? `${HOME_AND_CLEAR}${text}` : text);
    };
    await show();
    while (options.watch) {
      await pause(WATCH_MS);
      // The daemon may be restarting: try again at the next turn.
      await show().catch((error: unknown) => {
        process.stderr.write(`weft mesh: ${messageOf(error)}\n`);
      });
    }
    return 0;
  },
};

async function readMesh(
  host: string | undefined,
  service: string,
  format: "table" | "json",
): Promise<string> {
  const query = new URLSearchParams(service === "" ? {} : { service });
  const answer = (await askKernels(host, "/weft/mesh", query)) as MeshAnswer;
  if (format === "json") return `${JSON.stringify(answer, undefined, 2)}\n`;
  const lines = service === "" ? describeMesh(answer) : describeService(answer);
  return `${lines.join("\n")}\n`;
}
