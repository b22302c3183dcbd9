/** A host's traffic on the LAN. */
import { readFileSync } from "node:fs";
import type { Host } from "../../src/lab/host.ts";

export interface Traffic {
  /** Sent and received, with Ethernet's headers. */
  readonly bytesPerSecond: number;
}

/** Adds the host's traffic during the work to its result. */
export async function withTraffic<Result>(
  host: Host,
  work: () => Promise<Result>,
): Promise<Result & Traffic> {
  const [before, start] = [bytesOf(host), performance.now()];
  const result = await work();
  const bytesPerSecond = ((bytesOf(host) - before) * 1_000) / (performance.now() - start);
  return { ...result, bytesPerSecond };
}

/** A device's line has eight counters for received packets, and eight for sent ones. Each group begins with the bytes. */
function bytesOf(host: Host): number {
  const devices = readFileSync(`/proc/${host.pid}/net/dev`, "utf8");
  const counters = /^ *eth0: *(.*)$/m.exec(devices)?.[1]?.split(/ +/) ?? [];
  return Number(counters[0]) + Number(counters[8]);
}
