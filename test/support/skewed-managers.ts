/** Three managers whose clocks differ by 30 s, each with a small disk. */
import type { DaemonOptions, Host } from "../../src/lab/host.ts";
import { allReachable } from "./manager-status.ts";

const SKEW_MS = 30_000;
const SKEWED_CLOCK = new URL("./skewed-clock.ts", import.meta.url).pathname;
const DISK = ["-t", "tmpfs", "-o", "size=600m,mode=700", "tmpfs", "/var/lib/weft"];

/** Makes a cluster of three hosts. The second and the third one join at once. */
export async function formManagers(
  hosts: readonly Host[],
  options: DaemonOptions = {},
): Promise<void> {
  const start = async (host: Host, index: number) => {
    await host.execOk(["mount", ...DISK]);
    const skewMs = (index - 1) * SKEW_MS;
    const env = {
      NODE_OPTIONS: `--import=${SKEWED_CLOCK}`,
      WEFT_TEST_SKEW_MS: String(skewMs),
    };
    await host.startDaemon({ ...options, env });
  };
  await Promise.all(hosts.map(start));
  const [first, ...others] = hosts as [Host, ...Host[]];
  await first.dockerOk(["swarm", "init", "--advertise-addr", first.ip]);
  const token = (await first.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
  const join = ["swarm", "join", "--token", token, first.ip];
  await Promise.all(others.map((host) => host.dockerOk(join)));
  await allReachable(first);
}
