/** Formats the daemon's answer for `weft trace`. Pure. */

import { withPort } from "../../../base/net/host-port.ts";
import type {
  TraceAnswer,
  TraceHopAnswer,
  TracePathAnswer,
} from "../../../daemon/api/weft/trace.ts";
import { REASONS } from "../../../shared/mesh/offload-reasons.ts";

export function describeTrace(answer: TraceAnswer): string[] {
  const { Client, Entry, Destination, Port, Protocol, Notes, Ways } = answer;
  return [
    `${Client} -> ${withPort(Destination, Port)}/${Protocol} (${Entry})`,
    ...Notes.map((note) => `  ${note}`),
    ...Ways.flatMap((path) => ["", ...describePath(path)]),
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

function describePath({ OneOf, Hops, End }: TracePathAnswer): string[] {
  const lines = Hops.flatMap(describeHop);
  const last = `  ${End.Kind === "task" ? "served" : End.Kind}: ${End.Why}`;
  return [OneOf === 1 ? "all connections" : `1 of ${OneOf} connections`, ...lines, last];
}

function describeHop({ Hostname, Steps, Wanted, Notes }: TraceHopAnswer): string[] {
  const found = Steps.length === 0 ? ["does not forward the packet to a task"] : Steps;
  return [
    ...found.map((step) => `  ${Hostname}: ${step}`),
    ...(Wanted ?? []).map((step) => `  ${Hostname} should: ${step}`),
    ...Notes.map((note) => `  ${Hostname}: note: ${note}`),
  ];
}
