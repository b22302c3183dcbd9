/**
 * Decides which conntrack entries to delete, so that a client's retransmitted SYN or next datagram gets a new endpoint.
 * Established TCP connections stay: a draining task finishes them, and those to a dead task cannot be saved.
 */

import { unreachable } from "../../../base/assert.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { IsOwn } from "../../../kernel/conntrack/own-addresses.ts";
import { elementsOf, type KernelState } from "../desired/kernel-state.ts";
import { sctpServers, udpServers, udpWays } from "../desired/rules/served-ports.ts";

export type Forget =
  | { readonly kind: "udp-to"; readonly address: string }
  | { readonly kind: "half-open-to"; readonly address: string }
  /** The same for SCTP. */
  | { readonly kind: "half-open-sctp-to"; readonly address: string }
  | { readonly kind: "all-to"; readonly address: string }
  /** Flows to this address without DNAT. */
  | { readonly kind: "unforwarded-to"; readonly address: string }
  /** UDP flows to this port without DNAT, or with it, and refused SCTP clients, who often keep their port. */
  | {
      readonly kind: "unforwarded-udp" | "forwarded-udp" | "unforwarded-sctp";
      readonly port: number;
      readonly family: 4 | 6;
    };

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
  const now = udpWays(desired.ruleset, ["ip"]);
  const narrowed = new Set(narrowedPorts(actual, desired));
  const ports = new Set(narrowed);
  for (const [way, { port, address }] of udpWays(actual.ruleset, ["ip"])) {
    if (!now.has(way) && desired.endpoints.get(address) === "live") ports.add(port);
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

/**
 * All entries of these endpoints. A client that connects again from the same port would otherwise reach the old target.
 */
export function allTo(addresses: readonly string[]): readonly Forget[] {
  return addresses.map((address) => ({ kind: "all-to", address }));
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

/** Arguments of `conntrack -L` whose output contains all matching entries. */
export function listingsOf(forget: readonly Forget[]): readonly (readonly string[])[] {
  const listings = new Map<string, readonly string[]>();
  for (const one of forget) {
    for (const listing of listingsOfOne(one)) listings.set(listing.join(" "), listing);
  }
  return [...listings.values()];
}

const UDP = ["-p", "udp"];
/** Without SYN_RECV, in which version 0.2.0 leaves open connections. */
const HALF_OPEN = [["-p", "tcp", "--state", "SYN_SENT"]];
const HALF_OPEN_SCTP = ["CLOSED", "COOKIE_WAIT", "COOKIE_ECHOED"].map((state) => [
  ...["-p", "sctp"],
  ...["--state", state],
]);

/** Without a family, the tool lists both. */
function listingsOfOne(forget: Forget): readonly (readonly string[])[] {
  switch (forget.kind) {
    case "udp-to":
      return [[...familyOf(forget.address), ...UDP]];
    case "unforwarded-udp":
    case "forwarded-udp":
      return [UDP];
    case "half-open-to":
      return HALF_OPEN.map((listing) => [...familyOf(forget.address), ...listing]);
    case "half-open-sctp-to":
      return HALF_OPEN_SCTP.map((listing) => [...familyOf(forget.address), ...listing]);
    case "unforwarded-sctp":
      return HALF_OPEN_SCTP;
    case "all-to":
    case "unforwarded-to":
      return [familyOf(forget.address)];
    default:
      return unreachable(forget);
  }
}

function familyOf(address: string): string[] {
  return isOfIPv6(address) ? ["-f", "ipv6"] : [];
}

/**
 * Deletions for the matching listed flows. Each costs the tool a pass over the whole table, so there is one for each
 * task or task port, and one for each flow without DNAT.
 */
export function deletionsOf(
  forget: readonly Forget[],
  listing: readonly string[],
  saved: string,
  isOwn: IsOwn,
): string[][] {
  const forwarded = { addresses: new Set<string>(), ports: new Set<string>() };
  const unforwarded = { addresses: new Set<string>(), ports: new Set<string>() };
  for (const one of forget) {
    if (!listingsOfOne(one).some((args) => args.join(" ") === listing.join(" "))) continue;
    const { addresses, ports } = one.kind.startsWith("unforwarded") ? unforwarded : forwarded;
    if ("port" in one) ports.add(`${one.port}`);
    else addresses.add(one.address);
  }
  const deletions = new Map<string, string[]>();
  const add = (...words: readonly string[]) => deletions.set(words.join(" "), ["-D", ...words]);
  for (const words of flowsOf(saved)) {
    const to = valueOf(words, DESTINATION_NAT);
    const port = wordAfter(words, "--dport") ?? "";
    if (to === undefined) {
      const address = wordAfter(words, "-d") ?? "";
      const isUnled =
        (unforwarded.ports.has(port) && isOwn(address)) || unforwarded.addresses.has(address);
      if (isUnled) add(...tupleOf(words));
    } else if (forwarded.addresses.has(to)) add(...listing, ...sameTargetArgs(words, to));
    else if (forwarded.ports.has(port))
      add(...listing, "--dport", port, ...sameTargetArgs(words, to));
  }
  return [...deletions.values()];
}

/**
 * Arguments that match all flows with the same DNAT as this one. For IPv6, version 1.4.7 of the tool ignores the
 * address of a DNAT. There, the original destination and the reply's source identify the flows.
 */
function sameTargetArgs(words: readonly string[], to: string): string[] {
  if (!isOfIPv6(to)) return [DESTINATION_NAT, to];
  return ["-d", valueOf(words, "-d") ?? "", "-r", to];
}

/** The option with the DNAT target. */
const DESTINATION_NAT = "-g";
/** Options in the saved output that a deletion must not have: command, timeout, status and mark. */
const NOT_OF_THE_TUPLE = new Set(["-A", "-t", "-u", "-m"]);
const WITHOUT_VALUE = new Set(["-A"]);

/** The flows in the output of `conntrack -L -o save`, split into words. */
function flowsOf(saved: string): string[][] {
  const lines = saved.split("\n").map((line) => line.trim().split(/\s+/));
  return lines.filter((words) => words[0] === "-A");
}

/** A DNAT target may contain the port, as "10.255.0.9:80" or "[fd12::aff:9]:80". */
function valueOf(words: readonly string[], option: string): string | undefined {
  return wordAfter(words, option)?.replace(/^\[([^\]]*)\].*$|^([^:]*):\d+$/, "$1$2");
}

function wordAfter(words: readonly string[], option: string): string | undefined {
  const at = words.indexOf(option);
  return at === -1 ? undefined : words[at + 1];
}

function tupleOf(words: readonly string[]): string[] {
  const kept: string[] = [];
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? "";
    if (!NOT_OF_THE_TUPLE.has(word)) kept.push(word);
    else if (!WITHOUT_VALUE.has(word)) index++;
  }
  return kept;
}
