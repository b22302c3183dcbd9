/** `weft trace` */

import { isIP } from "node:net";
import { defined } from "../../../base/data/defined.ts";
import { NotFoundError } from "../../../base/errors.ts";
import type { ServiceTraceAnswer, TraceAnswer } from "../../../daemon/api/weft/trace/trace.ts";
import { PORT_PROTOCOLS } from "../../../shared/cluster/objects/ports.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut } from "../options/actions.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TEXT_FORMAT_OPTION,
  TEXT_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { askKernels } from "./ask-kernels.ts";
import { describeServiceTrace, describeTrace } from "./trace-text.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  protocol: {
    kind: "string",
    value: "tcp|udp|sctp",
    help: "the packet's protocol; default tcp, and for a service that of each port",
  },
  "client-port": {
    kind: "string",
    value: "PORT",
    help: "the packet's source port, to trace an established connection",
  },
  verbose: {
    kind: "boolean",
    help: "also show links, marks and conntrack zones, how many packets flow offload has forwarded or left to the rules, and why",
  },
  format: TEXT_FORMAT_OPTION,
} as const satisfies OptionTable;

const NOT_ALL_SERVED = 1;

export const traceCommand: Command = {
  summary: "Show hop by hop what happens to a packet, and why",
  operands: "[CLIENT] SERVICE[:PORT]|NODE:PORT",
  actions: { "--format json": { options: allBut(OPTIONS, "verbose") } },
  description: [
    "Follows the first packet of a new connection through the rules that the nodes' kernels have at this moment. Shows the service, every endpoint that may get the connection and how likely that is, the nodes on the way, the client address that the task sees, and the way back; or why the packet is refused. Where a kernel's rules differ from what they should be, both are shown. What is wrong with the service follows.",
    "With a service's name or ID it traces each published port, entering at this node. A port in host mode is traced at the node of a task. While no manager answers, it shows only this node's kernel.",
    "An established connection keeps its endpoint whatever the rules are. Name its source port with --client-port to trace it.",
    "CLIENT is an IP address, or a node's name or ID for connections from that node itself. Without it the connection comes from a process of a node, which weft.publish.allow never excludes. NODE is a node's name, ID or address; an IPv6 address stands in brackets. 127.0.0.1 and ::1 work when CLIENT is a node.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "the packet reaches a task that listens, on every possible way",
    1: "on some way it does not, that cannot be determined, or the service publishes no port",
    2: "usage error",
  },
  examples: [
    "weft trace my-web",
    "weft trace 192.168.99.200 my-web",
    "weft trace 192.168.99.200 n1:8080",
    "weft trace n1 127.0.0.1:8080",
    "weft trace fd00:99::200 [fd00:99::101]:8080",
    "weft trace 192.168.99.200 192.168.99.101:53 --protocol udp",
    "weft trace 192.168.99.200 n1:8080 --client-port 40712",
    "weft trace 192.168.99.200 n1:8080 --format json | jq '.Ways[].End'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [target, client, ...more] = operands.toReversed();
    if (target === undefined || more.length > 0)
      throw new UsageError(
        "expected a service, or a client and NODE:PORT, such as 192.168.99.200 n1:8080",
      );
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const { protocol, host, verbose, "client-port": clientPort } = options;
    const format = choiceOf("format", TEXT_FORMATS, options.format);
    if (protocol !== undefined) choiceOf("protocol", PORT_PROTOCOLS, protocol);
    const answer = await ask(host, target, defined({ client, protocol, clientPort }));
    const isService = "Traces" in answer;
    const lines = isService
      ? describeServiceTrace(answer, verbose)
      : describeTrace(answer, verbose);
    const text = format === "json" ? JSON.stringify(answer, undefined, 2) : lines.join("\n");
    process.stdout.write(`${text}\n`);
    const ways = isService ? answer.Traces.flatMap(({ Ways }) => Ways) : answer.Ways;
    return ways.length > 0 && ways.every(({ End }) => End.Kind === "task") ? 0 : NOT_ALL_SERVED;
  },
};

type Query = Readonly<Record<string, string>>;

/** In `NAME:PORT`, a node's name takes precedence over a service's. A port alone is one of this node. */
async function ask(
  host: string | undefined,
  target: string,
  packet: Query,
): Promise<TraceAnswer | ServiceTraceAnswer> {
  const trace = async (query: Query) =>
    (await askKernels(host, "/weft/trace", new URLSearchParams({ ...query, ...packet }))) as
      | TraceAnswer
      | ServiceTraceAnswer;
  const { NodeID: self } = (await askDaemon(host, "/weft/node")) as { readonly NodeID: string };
  const { name, port } = targetOf(target);
  if (port === undefined) return await trace({ service: name, to: self });
  try {
    return await trace({ client: self, to: name || self, port });
  } catch (error) {
    if (!(error instanceof NotFoundError)) throw error;
    return await trace({ service: name, to: self, port }).catch(() => Promise.reject(error));
  }
}

function targetOf(word: string): { readonly name: string; readonly port?: string } {
  if (word.startsWith("localhost:")) return targetOf(word.replace("localhost", "127.0.0.1"));
  const colon = word.lastIndexOf(":");
  const [name, port] = [word.slice(0, Math.max(colon, 0)), word.slice(colon + 1)];
  if (/^\d+$/.test(port) && isIP(word) === 0)
    return { name: name.replace(/^\[(.*)\]$/, "$1"), port };
  if (colon === -1 && isIP(word) === 0) return { name: word };
  throw new UsageError(`expected a service or NODE:PORT, such as n1:8080, not '${word}'`);
}
