/** The memory, CPU time and traffic of a host while nothing changes. */
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { footprintOf, type Usage } from "../control/footprint.ts";
import { type Traffic, withTraffic } from "../control/traffic.ts";

/** Weft's programs and the Engine together. */
export type Rest = Usage & Traffic;

export async function restOf(host: Host, restMs: number): Promise<Rest> {
  const { all, weft, bytesPerSecond } = await withTraffic(host, () => footprintOf(host, restMs));
  if (weft === undefined) throw new LabError(`${host.name} runs no program of Weft`);
  return { ...all, bytesPerSecond };
}
