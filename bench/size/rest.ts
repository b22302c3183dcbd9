/** The memory, CPU time and traffic of a host while nothing changes. */
import { readFileSync } from "node:fs";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { footprintOf, type Usage } from "../control/footprint.ts";

/** Weft's programs and the Engine together. */
export interface Rest extends Usage {
  /** Sent and received on the LAN, with Ethernet's headers. */
  readonly bytesPerSecond: number;
}

export async function restOf(host: Host, restMs: number): Promise<Rest> {
  const [before, start] = [trafficOf(host), performance.now()];
  const { all, weft } = await footprintOf(host, restMs);
  if (weft === undefined) throw new LabError(`${host.name} runs no program of Weft`);
  const bytesPerSecond = ((trafficOf(host) - before) * 1_000) / (performance.now() - start);
  return { ...all, bytesPerSecond };
}

/** A device's line has eight counters for received packets, and eight for sent ones. Each group begins with the bytes. */
function trafficOf(host: Host): number {
  const devices = readFileSync(`/proc/${host.pid}/net/dev`, "utf8");
  const counters = /^ *eth0: *(.*)$/m.exec(devices)?.[1]?.split(/ +/) ?? [];
  return Number(counters[0]) + Number(counters[8]);
}
