/** Moves a machine of the lab away from the hosts. */
import type { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { runOk } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";

const DELAY_LINE = new URL("delay-line.py", import.meta.url).pathname;
const PREFIX = "198.51.100";

/** The client leaves the LAN. Its packets then pass a delay line, and the router's machine. */
export async function moveAway(
  lab: Lab,
  client: Machine,
  router: Machine,
  roundTripMs: number,
): Promise<void> {
  const ip = (machine: Machine, ...commands: string[]) =>
    machine.execOk(["ip", "-batch", "-"], { stdin: commands.join("\n") });
  // With its priority, the delay does not grow on a busy machine.
  await client.spawn([
    "nice",
    "-n",
    "-20",
    "python3",
    DELAY_LINE,
    "near",
    "far",
    `${roundTripMs / 2_000}`,
  ]);
  await until(() => ip(client, "link show far"), { what: "the delay line's links" });
  // The machines do not see each other's processes.
  const move = ["ip", "link", "set", "near", "netns", `${router.pid}`];
  await runOk(["nsenter", "-t", `${client.pid}`, "-n", ...move]);
  await router.execOk(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
  await ip(router, `addr add ${PREFIX}.1/24 dev near`, "link set near txqueuelen 10000 up");
  await ip(
    client,
    "link set eth0 down",
    `addr add ${PREFIX}.2/24 dev far`,
    "link set far txqueuelen 10000 up",
  );
  await ip(client, `route add default via ${PREFIX}.1`);
  for (const host of lab.hosts) {
    if (host !== client) await ip(host, `route add ${PREFIX}.0/24 via ${router.ip}`);
  }
}
