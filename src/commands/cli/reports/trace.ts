/** `weft trace` */
import type { TraceAnswer } from "../../../daemon/api/weft/trace.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TEXT_FORMAT_OPTION,
  TEXT_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describeOffload, describeTrace } from "./trace-text.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  protocol: {
    kind: "string",
    value: "tcp|udp|sctp",
    default: "tcp",
    help: "the packet's protocol",
  },
  "client-port": {
    kind: "string",
    value: "PORT",
    help: "the packet's source port, to trace an established connection",
  },
  verbose: {
    kind: "boolean",
    help: "also show how many packets flow offload has forwarded or left to the rules, and why",
  },
  format: TEXT_FORMAT_OPTION,
} as const satisfies OptionTable;

const NOT_ALL_SERVED = 1;

export const traceCommand: Command = {
  summary: "Show hop by hop what happens to a packet, and why",
  operands: "CLIENT NODE:PORT",
  description: [
    "Follows the first packet of a new connection through the rules that the nodes' kernels have at this moment. Shows the service, every endpoint that may get the connection and how likely that is, the nodes on the way, the client address that the task sees, and the way back; or why the packet is refused. Where a kernel's rules differ from what they should be, both are shown.",
    "An established connection keeps its endpoint whatever the rules are. Name its source port with --client-port to trace it.",
    "CLIENT is an IP address, or a node's name or ID for connections from that node itself. NODE is a node's name, ID or address; an IPv6 address stands in brackets. 127.0.0.1 and ::1 work when CLIENT is a node.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "the packet reaches a task on every possible way",
    1: "on some way it does not, or that cannot be determined",
    2: "usage error",
  },
  examples: [
    "weft trace 192.168.99.200 n1:8080",
    "weft trace n1 127.0.0.1:8080",
    "weft trace fd00:99::200 [fd00:99::101]:8080",
    "weft trace 192.168.99.200 192.168.99.101:53 --protocol udp",
    "weft trace 192.168.99.200 n1:8080 --client-port 40712",
    "weft trace 192.168.99.200 n1:8080 --format json | jq '.Ways[].End'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [client, target, ...more] = operands;
    if (client === undefined || target === undefined || more.length > 0)
      throw new UsageError("expected CLIENT and NODE:PORT, such as 192.168.99.200 n1:8080");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const { protocol, host, "client-port": clientPort } = options;
    const format = choiceOf("format", TEXT_FORMATS, options.format);
    const { node, port } = targetOf(target);
    const query = new URLSearchParams({ client, to: node, port, protocol });
    if (clientPort !== undefined) query.set("clientPort", clientPort);
    const answer = (await askDaemon(host, `/weft/trace?${query.toString()}`)) as TraceAnswer;
    const lines = [...describeTrace(answer), ...(options.verbose ? describeOffload(answer) : [])];
    const text = format === "json" ? JSON.stringify(answer, undefined, 2) : lines.join("\n");
    process.stdout.write(`${text}\n`);
    return answer.Ways.every(({ End }) => End.Kind === "task") ? 0 : NOT_ALL_SERVED;
  },
};

function targetOf(word: string): { readonly node: string; readonly port: string } {
  const [, node = "", port = ""] = /^(.+):(\d+)$/.exec(word) ?? [];
  if (node === "") throw new UsageError(`expected NODE:PORT, such as n1:8080, not '${word}'`);
  return { node: node.replace(/^\[(.*)\]$/, "$1"), port };
}
