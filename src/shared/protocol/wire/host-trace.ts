/** A question about a packet, and the node's answer. Both sides check what they decode. */
import type { ReasonCount } from "../../../base/metrics/meters.ts";
import type {
  HostTrace,
  KnownConnection,
  Outcome,
  Probe,
  TracedPort,
  TracedWay,
  TraceQuestion,
} from "../../mesh/trace-result.ts";
import {
  flagOf,
  listOf,
  numberOf,
  parseRecord,
  protocolOf,
  recordOf,
  textOf,
  textsOf,
  wrong,
} from "./json.ts";

const HOOKS = ["prerouting", "input", "forward", "output", "postrouting"] as const;

/** Throws an InvalidParameterError for an invalid question. */
export function decodeTraceQuestion(bytes: Uint8Array): TraceQuestion {
  const value = parseRecord(bytes);
  const { clientPort } = value;
  return {
    ...decodePacket(value),
    from: decodeSender(recordOf(value["from"])),
    ...(clientPort === undefined ? {} : { clientPort: numberOf(clientPort) }),
  };
}

/** Throws an InvalidParameterError for an invalid answer. */
export function decodeHostTrace(bytes: Uint8Array): HostTrace {
  const { revision, port, endpoints, ways, wanted, known, unknown, offload } = parseRecord(bytes);
  return {
    revision: numberOf(revision),
    port: decodePort(recordOf(port)),
    endpoints: numberOf(endpoints),
    ways: listOf(ways).map(decodeWay),
    ...(wanted === undefined ? {} : { wanted: listOf(wanted).map(decodeWay) }),
    ...(known === undefined ? {} : { known: listOf(known).map(decodeKnown) }),
    unknown: textsOf(unknown),
    ...(offload === undefined ? {} : { offload: listOf(offload).map(decodeReasonCount) }),
  };
}

function decodeReasonCount(value: unknown): ReasonCount {
  const { path, reason, packets } = recordOf(value);
  return { path: textOf(path), reason: textOf(reason), packets: numberOf(packets) };
}

function decodePacket(value: Readonly<Record<string, unknown>>): Omit<Probe, "from"> {
  return {
    source: textOf(value["source"]),
    destination: textOf(value["destination"]),
    protocol: protocolOf(value["protocol"]),
    port: numberOf(value["port"]),
  };
}

function decodeSender(value: Readonly<Record<string, unknown>>): TraceQuestion["from"] {
  const { kind } = value;
  if (kind === "process" || kind === "uplink") return { kind };
  if (kind === "tunnel") return { kind, etherSource: textOf(value["etherSource"]) };
  if (kind === "task") return { kind, address: textOf(value["address"]) };
  throw wrong(value);
}

function decodePort({
  held,
  answered,
  service,
  problem,
}: Readonly<Record<string, unknown>>): TracedPort {
  return {
    held: flagOf(held),
    answered: flagOf(answered),
    ...(service === undefined ? {} : { service: decodeService(recordOf(service)) }),
    ...(problem === undefined ? {} : { problem: textOf(problem) }),
  };
}

function decodeKnown(value: unknown): KnownConnection {
  const { state, to } = recordOf(value);
  return { state: textOf(state), to: textOf(to) };
}

function decodeService(
  value: Readonly<Record<string, unknown>>,
): NonNullable<TracedPort["service"]> {
  const { allowedSources, boundTo, answeredAt } = value;
  return {
    id: textOf(value["id"]),
    name: textOf(value["name"]),
    live: numberOf(value["live"]),
    draining: numberOf(value["draining"]),
    ...(value["awaited"] === true ? { awaited: true } : {}),
    ...(allowedSources === undefined ? {} : { allowedSources: textsOf(allowedSources) }),
    ...(boundTo === undefined ? {} : { boundTo: textsOf(boundTo) }),
    ...(answeredAt === undefined ? {} : { answeredAt: textsOf(answeredAt) }),
  };
}

function decodeWay(value: unknown): TracedWay {
  const { steps, outcome } = recordOf(value);
  return { steps: textsOf(steps), outcome: decodeOutcome(recordOf(outcome)) };
}

function decodeOutcome(value: Readonly<Record<string, unknown>>): Outcome {
  const at = textOf(value["at"]);
  switch (value["kind"]) {
    case "task":
      return {
        kind: "task",
        at,
        to: textOf(value["to"]),
        seenAs: textOf(value["seenAs"]),
        replyThrough: textOf(value["replyThrough"]),
      };
    case "tunnel":
      return {
        kind: "tunnel",
        at,
        to: textOf(value["to"]),
        packet: decodeProbe(recordOf(value["packet"])),
      };
    case "process":
      return { kind: "process", at };
    case "refused":
      return { kind: "refused", at };
    case "dropped": {
      // Nodes of version 0.2.0 have a hook after postrouting.
      const hook =
        value["in"] === "egress" ? "postrouting" : HOOKS.find((one) => one === value["in"]);
      if (hook === undefined) throw wrong(value);
      return { kind: "dropped", at, in: hook };
    }
    case "gone":
      return { kind: "gone", at, source: textOf(value["source"]) };
    default:
      throw wrong(value);
  }
}

function decodeProbe(value: Readonly<Record<string, unknown>>): Probe {
  const { host, link, etherSource } = recordOf(value["from"]);
  const from = { host: textOf(host), link: textOf(link), etherSource: textOf(etherSource) };
  return { ...decodePacket(value), from };
}
