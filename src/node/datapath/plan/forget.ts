/**
 * Decides which conntrack entries of TCP and SCTP to delete, so that a client's retransmitted SYN gets a new endpoint.
 * Established connections stay: a draining task finishes them, and those to a dead task cannot be saved. udp-verdict.ts
 * decides about UDP.
 */

import type { Forget } from "../../../kernel/conntrack/conntrack.ts";
import { elementsOf, type KernelState } from "../desired/kernel-state.ts";
import { sctpServers } from "../desired/rules/served-ports.ts";

/** Entries to delete after the rules have changed from `actual` to `desired`. */
export function planForget(actual: KernelState, desired: KernelState): Forget[] {
  return [...flowsOfDrainingEndpoints(actual, desired), ...newlyAnswered(actual, desired)];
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
  const ofSCTP = sctpServers(actual.ruleset);
  for (const [address, before] of actual.endpoints) {
    const now = desired.endpoints.get(address);
    const isLiveNoMore = before === "live" && now !== "live";
    const isSilentNow = before === "draining" && now === "silent";
    if (isSilentNow || (isLiveNoMore && now !== "draining")) {
      forget.push({ kind: "half-open-to", address });
      if (ofSCTP.has(address)) forget.push({ kind: "half-open-sctp-to", address });
    }
  }
  return forget;
}

function newlyAnswered(actual: KernelState, desired: KernelState): Forget[] {
  const forget: Forget[] = [];
  for (const [name, family] of SERVICES) {
    const before = elementsOf(actual, name);
    for (const key of elementsOf(desired, name).keys()) {
      if (before.has(key)) continue;
      const port = Number(key.split(" . ")[1]);
      if (key.startsWith(SCTP_PORT)) forget.push({ kind: "unforwarded-sctp", port, family });
    }
  }
  return forget;
}

const SCTP_PORT = "sctp . ";
const SERVICES = [
  ["services", 4],
  ["services6", 6],
  ["shared_services", 4],
  ["shared_services6", 6],
] as const;
