/** The host on which the steps run, for Weft and for the recorded Engine alike. */
import type { Engines } from "../../src/lab/engines.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";

/** Two kinds of generic resources: one is counted, the other has names. */
const engineConfig = { "node-generic-resources": ["gpu=2", "disk=fast", "disk=slow"] };

/**
 * Creates a lab with one host. Its busybox image stops at once: a shell ignores SIGTERM, and each stop would take ten
 * seconds.
 */
export async function compatLab(
  engines: Engines = "own",
): Promise<{ readonly lab: Lab; readonly host: Host }> {
  const lab = await Lab.create({
    hosts: 1,
    clients: 0,
    images: ["busybox"],
    engineConfig,
    engines,
  });
  const host = lab.host(1);
  const stdin = "FROM busybox\nSTOPSIGNAL SIGKILL\n";
  await host.engineOk(["build", "--quiet", "--tag", "busybox", "-"], { stdin });
  return { lab, host };
}
