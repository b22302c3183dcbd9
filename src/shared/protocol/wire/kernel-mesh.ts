/** A node's report about its kernel. A member may run other code, so decoding checks it. */

import type { EndpointSum, KernelMesh, KernelPort, KernelTraffic } from "../../mesh/kernel-mesh.ts";
import type { HistoryStep } from "../../mesh/traffic-history.ts";
import { listOf, numberOf, parseRecord, protocolOf, recordOf, textOf, textsOf } from "./json.ts";

/** Throws an InvalidParameterError for an invalid report. */
export function decodeKernelMesh(bytes: Uint8Array): KernelMesh {
  const value = parseRecord(bytes);
  const { publishDefault, traffic } = value;
  return {
    revision: numberOf(value["revision"]),
    ports: [...listOf(value["ports"]), ...listOf(value["sctpPorts"] ?? [])].map(decodePort),
    routed: textsOf(value["routed"]),
    connections: Object.fromEntries(
      Object.entries(recordOf(value["connections"])).map(([address, n]) => [address, numberOf(n)]),
    ),
    ...(publishDefault === undefined ? {} : { publishDefault: textsOf(publishDefault) }),
    ...(traffic === undefined ? {} : { traffic: decodeTraffic(recordOf(traffic)) }),
  };
}

function decodePort(value: unknown): KernelPort {
  const { protocol, publishedPort, live } = recordOf(value);
  return {
    protocol: protocolOf(protocol),
    publishedPort: numberOf(publishedPort),
    live: textsOf(live),
  };
}

function decodeTraffic(traffic: Readonly<Record<string, unknown>>): KernelTraffic {
  const { endpoints, sctpEndpoints = [], history } = traffic;
  return {
    endpoints: [...listOf(endpoints), ...listOf(sctpEndpoints)].map((each): EndpointSum => {
      const sum = recordOf(each);
      return {
        protocol: protocolOf(sum["protocol"]),
        publishedPort: numberOf(sum["publishedPort"]),
        taskID: textOf(sum["taskID"]),
        connections: numberOf(sum["connections"]),
        receivedBytes: numberOf(sum["receivedBytes"]),
        sentBytes: numberOf(sum["sentBytes"]),
      };
    }),
    ...(history === undefined ? {} : { history: listOf(history).map(decodeStep) }),
  };
}

function decodeStep(each: unknown): HistoryStep {
  const { at, ports } = recordOf(each);
  return {
    at: numberOf(at),
    ports: listOf(ports).map((one) => {
      const { port, connections, bytes } = recordOf(one);
      return { port: textOf(port), connections: numberOf(connections), bytes: numberOf(bytes) };
    }),
  };
}
