/** Connections of one client port in conntrack. Their packets follow the entry and not the present rules. Pure. */

import { withPort } from "../../../base/net/host-port.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { KnownConnection, TraceQuestion } from "../../../shared/mesh/trace-result.ts";

/** Arguments of `conntrack` that list them. Undefined if the client's port is unknown. */
export function knownConnectionsArgs(question: TraceQuestion): readonly string[] | undefined {
  const { protocol, source, destination, port, clientPort } = question;
  if (clientPort === undefined) return undefined;
  const from = ["--orig-src", source, "--orig-port-src", String(clientPort)];
  const to = ["--orig-dst", destination, "--orig-port-dst", String(port)];
  const family = isOfIPv6(destination) ? ["-f", "ipv6"] : [];
  return ["-L", ...family, "-p", protocol, ...from, ...to];
}

/** Decodes the output of `conntrack -L`. */
export function decodeKnownConnections(listing: string): readonly KnownConnection[] {
  return listing.split("\n").flatMap((line) => {
    const [, answering] = [...line.matchAll(/ src=(\S+) dst=\S+ sport=(\d+)/g)];
    const [, address = "", port] = answering ?? [];
    if (answering === undefined) return [];
    const state = /^(?:tcp|sctp) +\d+ \d+ (\w+)/.exec(line)?.[1];
    const udp = line.includes("[UNREPLIED]") ? "unanswered" : "answered";
    return [{ state: state ?? udp, to: withPort(address, Number(port)) }];
  });
}
