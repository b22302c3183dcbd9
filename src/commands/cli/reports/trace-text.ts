/** Formats the daemon's answer for `weft trace`. Pure. */

import { withPort } from "../../../base/net/host-port.ts";
import { command } from "../../../base/text/shell-command.ts";
import type {
  ServiceTraceAnswer,
  TraceAnswer,
  TraceHopAnswer,
  TracePathAnswer,
} from "../../../daemon/api/weft/trace/trace.ts";
import { percentText } from "../../../shared/mesh/balance-text.ts";
import { REASONS } from "../../../shared/mesh/offload-reasons.ts";
import { causeLines, holderLines, ONLY_LOCAL } from "./cause-lines.ts";

/** Replacements that remove the kernel's details from a step. Nodes of every version word their steps so. */
const PLAIN_STEPS: readonly (readonly [detail: RegExp, plain: string])[] = [
  [/^(?:conntrack zone|its reply is marked) .*/, ""],
  [/ by weft0$/, " through the tunnel"],
  [/ by [\w.]{1,15}, from /, ", from "],
];

export function describeTrace(answer: TraceAnswer, isVerbose = false): string[] {
  return [
    ...describeWays(answer, isVerbose),
    ...(isVerbose ? describeOffload(answer) : []),
    ...causeLines(answer.Service ?? "", answer.Causes),
  ];
}

export function describeServiceTrace(answer: ServiceTraceAnswer, isVerbose: boolean): string[] {
  const { Service, Traces, OmittedPorts, Causes } = answer;
  const [first] = Traces;
  const traces = Traces.flatMap((trace) => ["", ...describeWays(trace, isVerbose)]).slice(1);
  const omitted = `${OmittedPorts} more ports are not shown. ${command("weft", "trace", `${Service}:PORT`)} shows one`;
  const none = `service ${Service} has no published port to trace. A port in host mode needs a running task`;
  return [
    ...(first === undefined ? [none] : traces),
    ...(OmittedPorts === 0 ? [] : ["", omitted]),
    ...(isVerbose && first !== undefined ? describeOffload(first) : []),
    ...holderLines(answer.Floating),
    ...causeLines(Service, Causes),
  ];
}

function describeWays(answer: TraceAnswer, isVerbose: boolean): string[] {
  const { Client, Entry, Destination, Port, Protocol, Notes, Ways } = answer;
  const node = Ways[0]?.Hops.find(({ NodeID }) => NodeID === Client);
  return [
    `${node?.Hostname ?? Client} -> ${withPort(Destination, Port)}/${Protocol} (${Entry})`,
    ...(answer.Local === true ? [`  ${ONLY_LOCAL}`] : []),
    ...Notes.map((note) => `  ${note}`),
    ...Ways.flatMap((path) => ["", ...describePath(path, isVerbose)]),
  ];
}

/** The counters of flow offload, for `--verbose`. */
export function describeOffload({ Offload = [] }: TraceAnswer): string[] {
  if (Offload.length === 0) return ["", "flow offload has counted no packets on these nodes"];
  const meanings = new Map(Object.entries(REASONS));
  const lines = Offload.map(({ Hostname, Path, Reason, Packets }) => {
    const meaning = meanings.has(Reason) ? ` (${meanings.get(Reason)})` : "";
    return `  ${Hostname}: ${Path}: ${Packets} ${Reason}${meaning}`;
  });
  return ["", "flow offload: all packets since each daemon's start", ...lines];
}

function describePath(
  { OneOf, Percent, Hops, End }: TracePathAnswer,
  isVerbose: boolean,
): string[] {
  const lines = Hops.flatMap((hop) => describeHop(hop, isVerbose));
  const last = `  ${End.Kind === "task" ? "served" : End.Kind}: ${End.Why}`;
  const equal = OneOf === 1 ? "all" : `1 of ${OneOf}`;
  const share = Percent === undefined ? equal : `${percentText(Percent)} of`;
  return [`${share} connections`, ...lines, last];
}

function describeHop(
  { Hostname, Steps, Wanted, Notes }: TraceHopAnswer,
  isVerbose: boolean,
): string[] {
  // The wanted steps may differ only in a detail.
  const steps = isVerbose || Wanted !== undefined ? Steps : Steps.map(plainStep).filter(Boolean);
  const found = steps.length === 0 ? ["does not forward the packet to a task"] : steps;
  return [
    ...found.map((step) => `  ${Hostname}: ${step}`),
    ...(Wanted ?? []).map((step) => `  ${Hostname} should: ${step}`),
    ...Notes.map((note) => `  ${Hostname}: note: ${note}`),
  ];
}

function plainStep(step: string): string {
  return PLAIN_STEPS.reduce((text, [detail, plain]) => text.replace(detail, plain), step);
}
