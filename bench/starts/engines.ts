/** The Docker Engines on which starts are measured. */
import type { Host } from "../../src/lab/host.ts";
import type { Release } from "../../src/lab/releases.ts";

/** The releases of Debian with the newest and the oldest Engine. */
export const RELEASES: readonly Release[] = ["forky", "bookworm"];

/** As "28.5.2", without Debian's additions. */
export async function engineVersionOf(host: Host): Promise<string> {
  const version = await host.engineOk(["version", "--format", "{{.Server.Version}}"]);
  return /^[\d.]*/.exec(version)?.[0] ?? "";
}
