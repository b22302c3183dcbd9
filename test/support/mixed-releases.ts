/** Hosts of Debian 13 and 12 in one cluster, so that tests also cover both Docker Engines, nftables and iptables. */
import { type Release, releasesAskedFor, releaseUnavailable } from "../../src/lab/releases.ts";

const MIXED = ["trixie", "bookworm", "bookworm"] as const;

/** `WEFT_LAB_RELEASES` takes precedence. A release that this machine cannot build is left out, and the output says so. */
export async function mixedReleases(): Promise<{ readonly releases?: readonly Release[] }> {
  if (releasesAskedFor().length > 0) return {};
  const reasons = await Promise.all(MIXED.map(releaseUnavailable));
  for (const reason of reasons) if (reason !== undefined) process.stderr.write(`${reason}\n`);
  return { releases: MIXED.filter((_, index) => reasons[index] === undefined) };
}
