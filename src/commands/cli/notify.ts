/** `weft notify` */
import { defined } from "../../base/data/defined.ts";
import { plainText } from "../../base/text/plain-text.ts";
import type { NotifyAnswer, ReceiverAnswer } from "../../daemon/api/weft/alerts/notify-answer.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { MANAGER_HOST_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  heartbeat: {
    kind: "string",
    value: "URL",
    help: "fetch this URL every minute, for a service that notices a dead cluster, or off",
  },
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

/** The time after which the command fails. The leader tries both URLs before it answers. */
const REQUEST_MS_MAX = 40_000;

export const notifyCommand: Command = {
  summary: "Post the cluster's problems to a chat or another URL",
  operands: "[URL|off]",
  actions: { off: { options: ["heartbeat", "host"] } },
  description: [
    "The leader posts a problem of 'weft why' when it has lasted two minutes, and again when it has ended. It posts a failed release once. The body is JSON with the field 'text', and has no log line.",
    "The command sends a test message, and stores the URL as a hidden secret if that is accepted. Without a URL it shows the state. 'off' ends the messages and the heartbeat.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "stored or shown",
    1: "a new URL has refused its test, a stored one is failing, or no manager answers",
    2: "the command line is wrong",
  },
  examples: [
    "weft notify https://hooks.slack.com/services/T0/B0/KEY",
    "weft notify --heartbeat https://hc-ping.com/KEY",
    "weft notify off",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [url, extra] = operands;
    if (extra !== undefined) throw new UsageError("expected one URL, or 'off'");
    const { host, heartbeat } = readOptions(OPTIONS, { words: flags, env: process.env });
    const json = defined({ URL: url, Heartbeat: heartbeat ?? (url === "off" ? url : undefined) });
    const isChange = Object.keys(json).length > 0;
    const { Receiver, Heartbeat } = (await (isChange
      ? askDaemon(host, "/weft/notify", "POST", { json, timeoutMs: REQUEST_MS_MAX })
      : askDaemon(host, "/weft/notify"))) as NotifyAnswer;
    const counts =
      Receiver && ` (open problems: ${Receiver.Open}, unsent messages: ${Receiver.Waiting})`;
    const lines = [
      ...(Receiver && url !== undefined ? [`${Receiver.Host} has accepted a test message.`] : []),
      ...describe("Messages: ", Receiver, counts),
      ...describe("Heartbeat:", Heartbeat),
    ];
    process.stdout.write(`${lines.map(plainText).join("\n")}\n`);
    return !isChange && (Receiver?.Failure ?? Heartbeat?.Failure) !== undefined ? 1 : 0;
  },
};

function describe(title: string, to: ReceiverAnswer | undefined, notes = ""): readonly string[] {
  if (to === undefined) return [`${title} off`];
  const failure = to.Failure === undefined ? [] : [`  The last request has failed: ${to.Failure}`];
  return [`${title} to ${to.Host}${notes}`, ...failure];
}
