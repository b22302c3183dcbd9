/** `weft maintenance` */
import { defined } from "../../base/data/defined.ts";
import { UnavailableError } from "../../base/errors.ts";
import { shortList } from "../../base/text/short-list.ts";
import type { MaintenanceAnswer } from "../../daemon/api/weft/stacks/maintenance-answer.ts";
import type { StackAddress } from "../../daemon/api/weft/stacks/stack-answers.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { MANAGER_HOST_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { pathOf, print } from "./release-wait.ts";
import { align } from "./reports/mesh-table.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  message: { kind: "string", value: "TEXT", help: "the page's text, which is sent as plain text" },
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

/** The time after which the command fails. The manager waits for the nodes before it answers. */
const REQUEST_MS_MAX = 60_000;

export const maintenanceCommand: Command = {
  summary: "Show a maintenance page at a stack's host names, or end that",
  operands: "STACK on|off",
  description: [
    "After 'on', every node answers the stack's host names with status 503 and a plain page. The tasks keep running, and deploys and rollbacks leave the page up. Published ports and open WebSockets stay open.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "all nodes have the change, except those that are down",
    1: "the change is refused, or a node has not confirmed it",
    2: "the command line is wrong",
  },
  examples: [
    "weft maintenance shop on --message 'We are back at noon.'",
    "weft maintenance shop off",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [stack, state, extra] = operands;
    if (!stack || (state !== "on" && state !== "off") || extra !== undefined)
      throw new UsageError("expected a stack, and then 'on' or 'off'");
    const { host, message } = readOptions(OPTIONS, { words: flags, env: process.env });
    if (state === "off" && message !== undefined) throw new UsageError("--message belongs to 'on'");
    const answer = (await askDaemon(host, `${pathOf(stack)}/maintenance`, "POST", {
      json: { On: state === "on", ...defined({ Message: message }) },
      timeoutMs: REQUEST_MS_MAX,
    })) as MaintenanceAnswer;
    if (answer.Late.length > 0) {
      throw new UnavailableError(
        `the change is stored, but ${shortList(answer.Late)} did not confirm it, and may answer as before. 'weft why' shows the cause`,
      );
    }
    const down = answer.Down.map((node) => `${node} is down, and gets the change when it returns.`);
    const lines =
      state === "on" ? await pageLines(host, stack, answer) : [`${stack} is open to its clients.`];
    print([...lines, ...down]);
    return 0;
  },
};

async function pageLines(
  host: string | undefined,
  stack: string,
  { Names, Defaults }: MaintenanceAnswer,
): Promise<readonly string[]> {
  const all = (await askDaemon(host, `${pathOf(stack)}/addresses`)) as readonly StackAddress[];
  const open = [
    ...all
      .filter(({ Address }) => URL.parse(Address)?.protocol.startsWith("http") !== true)
      .map(({ Service, Address }) => [Service, Address]),
    ...Defaults.map((service) => [service, "all other host names"]),
  ];
  return [
    `The page is up at ${shortList(Names)}.`,
    ...(open.length === 0 ? [] : ["These stay open:", ...align(open).map((line) => `  ${line}`)]),
  ];
}
