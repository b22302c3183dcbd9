/**
 * Finds out when a peer's last ping arrived through the tunnel. Every node pings all others now and then, and conntrack
 * has an entry for each ping. So a node that gets no answers from a peer can see whether the peer's packets still
 * arrive.
 */

import { type RunTool, runTool } from "../../../kernel/system/run.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";

const ICMP_TIMEOUT = "net/netfilter/nf_conntrack_icmp_timeout";

/**
 * The least time since the last ping of a peer, in milliseconds. Undefined if conntrack has no entry. `address` is the
 * peer's in the overlay.
 */
export type LastInboundPing = (address: string) => Promise<number | undefined>;

/** Computed from the remaining lifetime of conntrack's entries. */
export function inboundPingByConntrack(run: RunTool = runTool): LastInboundPing {
  return async (address) => {
    const { stdout } = await run("conntrack", ["-L", "-p", "icmp", "-s", address]);
    return lastInboundPingMs(stdout, Number(readSysctl(ICMP_TIMEOUT)));
  };
}

/** `flows` is the output of `conntrack -L -p icmp`. Pure. */
export function lastInboundPingMs(flows: string, timeoutS: number): number | undefined {
  const left = [...flows.matchAll(/^icmp +\d+ (\d+) .*\btype=8\b/gm)].map(([, seconds]) =>
    Number(seconds),
  );
  if (left.length === 0 || !Number.isFinite(timeoutS)) return undefined;
  return Math.max(0, timeoutS - Math.max(...left)) * 1_000;
}
