/**
 * Decides which conntrack entries to delete, so that a client's retransmitted SYN or next datagram gets a new endpoint.
 * Established TCP connections stay: a draining task finishes them, and those to a dead task cannot be saved.
 */

import type { Forget } from "../../../kernel/conntrack/conntrack.ts";
import { elementsOf, type KernelState } from "../desired/kernel-state.ts";
import { sctpServers, udpServers, udpTargets } from "../desired/rules/served-ports.ts";

/** Entries to delete after the rules have changed from `actual` to `desired`. */
export function planForget(actual: KernelState, desired: KernelState): Forget[] {
  return [
    ...flowsOfDrainingEndpoints(actual, desired),
    ...flowsOfChangedPorts(actual, desired),
    ...newlyAnswered(actual, desired),
  ];
}

/** Removed endpoints. Their remaining entries are deleted when no route leads there. */
export function planGone(actual: KernelState, desired: KernelState): readonly string[] {
  return [...actual.endpoints.keys()].filter((address) => !desired.endpoints.has(address));
}

/**
 * An endpoint that was already draining has no waiting clients. But it may become known as dead after it began to
 * drain.
 */
function flowsOfDrainingEndpoints(actual: KernelState, desired: KernelState): Forget[] {
  const forget: Forget[] = [];
  const servers = udpServers(actual.ruleset);
  const ofSCTP = sctpServers(actual.ruleset);
  for (const [address, before] of actual.endpoints) {
    const now = desired.endpoints.get(address);
    const isLiveNoMore = before === "live" && now !== "live";
    const isSilentNow = before === "draining" && now === "silent";
    if (isLiveNoMore && servers.has(address)) forget.push({ kind: "udp-to", address });
    if (isSilentNow || (isLiveNoMore && now !== "draining")) {
      forget.push({ kind: "half-open-to", address });
      if (ofSCTP.has(address)) forget.push({ kind: "half-open-sctp-to", address });
    }
  }
  return forget;
}

/**
 * Changes of a port that restart no task: it is unpublished, forwarded elsewhere, or limited. UDP has no end of a
 * connection, so its clients would keep their old flow.
 */
function flowsOfChangedPorts(actual: KernelState, desired: KernelState): Forget[] {
  // IPv6 clients have the same targets, or some of them.
  const now = udpTargets(desired.ruleset, ["ip"]);
  const narrowed = new Set(narrowedPorts(actual, desired));
  const ports = new Set(narrowed);
  for (const [key, { port, address }] of udpTargets(actual.ruleset, ["ip"])) {
    if (!now.has(key) && desired.endpoints.get(address) === "live") ports.add(port);
  }
  return [
    ...[...ports].flatMap((port) =>
      FAMILIES.map((family): Forget => ({ kind: "forwarded-udp", port, family })),
    ),
    // Clients that the keeper relays have no DNAT.
    ...Array.from(narrowed, (port): Forget => ({ kind: "unforwarded-udp", port, family: 6 })),
  ];
}

/** UDP ports with a new or a narrower limit. */
function narrowedPorts(actual: KernelState, desired: KernelState): readonly number[] {
  return LIMITS.flatMap(([limited, ...allowed]) => {
    const now = elementsOf(desired, limited);
    const isNew = [...now.keys()].filter((port) => !elementsOf(actual, limited).has(port));
    const isLess = allowed.flatMap((name) => {
      const left = elementsOf(desired, name);
      return [...elementsOf(actual, name).keys()].filter((key) => !left.has(key)).map(portOf);
    });
    return [...isNew, ...isLess]
      .filter((port) => port.startsWith(UDP_PORT) && now.has(port))
      .map((port) => Number(port.slice(UDP_PORT.length)));
  });
}

/** The port in a set's key such as "udp . 53 . 10.0.0.0/8". */
function portOf(key: string): string {
  return key.split(" . ", 2).join(" . ");
}

function newlyAnswered(actual: KernelState, desired: KernelState): Forget[] {
  const forget: Forget[] = [];
  for (const [name, family] of SERVICES) {
    const before = elementsOf(actual, name);
    for (const key of elementsOf(desired, name).keys()) {
      if (before.has(key)) continue;
      const port = Number(key.slice(key.lastIndexOf(" ") + 1));
      if (key.startsWith(UDP_PORT)) forget.push({ kind: "unforwarded-udp", port, family });
      if (key.startsWith(SCTP_PORT)) forget.push({ kind: "unforwarded-sctp", port, family });
    }
  }
  return forget;
}

/** Sets of limited ports, with the sets of allowed networks. */
const LIMITS = [
  ["restricted", "allowed", "allowed6"],
  ["bound", "bound_to", "bound_to6"],
] as const;
const UDP_PORT = "udp . ";
const SCTP_PORT = "sctp . ";
const FAMILIES = [4, 6] as const;
const SERVICES = [
  ["services", 4],
  ["services6", 6],
] as const;
