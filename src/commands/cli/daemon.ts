/** `weft daemon` */

import { installation } from "../../base/installation.ts";
import { createLogger } from "../../base/logger.ts";
import type { Command } from "./command.ts";
import { requireKernelAccess } from "./kernel-access.ts";
import { allBut } from "./options/actions.ts";
import { DEFAULT_CONFIG_FILE, EXECUTABLE } from "./options/common-options.ts";
import { DAEMON_OPTIONS } from "./options/daemon-options.ts";

const NODE_MAJOR_MIN = 26;
/** These versions lose HTTP/2 streams. */
const FAULTY_NODE = /^26\.[3-8]\./;

export const daemonCommand: Command = {
  summary: "Run this host's daemon: Docker's API, and the mesh",
  actions: { "--dns-listen none": { options: allBut(DAEMON_OPTIONS, "dns-zone") } },
  description: [
    "Serves Docker's Engine API with Weft's own swarm mode, and passes all other calls to the local Docker Engine. Starts its keeper if none runs. Needs root.",
    `A flag overrides its environment variable, which overrides the config file ${DEFAULT_CONFIG_FILE}.`,
  ],
  options: DAEMON_OPTIONS,
  examples: [
    "weft daemon",
    "weft daemon --host unix:///run/weft.sock --host tcp://192.168.99.100:2376 \\",
    "  --tlscacert ca.pem --tlscert server.pem --tlskey server-key.pem",
    "weft daemon --metrics-addr 127.0.0.1:9480",
    "weft daemon --publish-default-address 192.168.99.0/24 --publish-default-address 127.0.0.0/8",
    "weft daemon --publish-default-address eth1 --publish-default-address lo",
  ],
  async run(words) {
    requireKernelAccess();
    const { daemonSettingsOf } = await import("./options/daemon-settings.ts");
    // Check all options first: the keeper that the daemon starts outlives a daemon that fails.
    const settings = daemonSettingsOf(words);
    refuseUnfitHost();
    // The daemon survives the end of the process that reads its log from a pipe.
    process.stderr.on("error", () => {});
    const { reportCrashes } = await import("../../kernel/system/crash-report.ts");
    reportCrashes("daemon");
    const { runDaemon } = await import("../../daemon/daemon.ts");
    const log = createLogger({ level: settings.logLevel });
    if (settings.tls !== undefined && !settings.hosts.some((host) => host.startsWith("tcp://"))) {
      log.warn("--tlscacert, --tlscert and --tlskey have no effect without a --host with tcp://");
    }
    await runDaemon({ ...settings, executable: [EXECUTABLE], log });
    // All components have stopped. grpc-js cannot cancel a connection attempt, which lasts minutes if the host is lost.
    setTimeout(() => process.exit(), 0).unref();
    return 0;
  },
};

function refuseUnfitHost(): void {
  const { node } = process.versions;
  if (Number(node.split(".")[0]) < NODE_MAJOR_MIN || FAULTY_NODE.test(node))
    throw new Error(
      `Node.js ${node} cannot run Weft. Install Weft's own again: ${installation.repairCommand}`,
    );
  if (process.getuid?.() !== 0)
    throw new Error("needs root: it writes nftables rules, links and routes");
}
