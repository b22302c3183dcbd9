/** `weft reset` */
import { createLogger } from "../../../base/logger.ts";
import type { Command } from "../command.ts";
import { stayOnThisHost } from "../connection/local-commands.ts";
import { EXECUTABLE } from "../options/common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "../options/daemon-options.ts";
import type { OptionTable } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  host: { ...DAEMON_OPTIONS.host, help: "the daemon's sockets" },
  "data-dir": DAEMON_OPTIONS["data-dir"],
  "docker-host": DAEMON_OPTIONS["docker-host"],
  "keep-data": {
    kind: "boolean",
    help: "keep the node's state: the daemon joins its cluster again when it starts",
  },
  force: { kind: "boolean", help: "confirm; nothing is removed without it" },
} as const satisfies OptionTable;

export const resetCommand: Command = {
  summary: "Remove everything that Weft made on this host",
  operands: "--force",
  description: [
    "Stops each task with its stop signal and grace period. Then removes the containers of tasks, Weft's networks, links, routes and firewall rules, its keeper and its state. Other containers stay; those in one of Weft's networks lose that network. Without --keep-data, it also undoes 'weft docker-socket cluster'.",
    "On the last manager this deletes the cluster with its services and secrets. Stop the daemon first. Needs root.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "everything was removed", 1: "something is left" },
  async run(words) {
    const options = readHostOptions(OPTIONS, words);
    stayOnThisHost(options.host);
    if (!options.force)
      throw new UsageError(
        "this removes the tasks, the mesh and, on the last manager, the cluster from this host; add --force to do it",
      );
    if (process.getuid?.() !== 0) throw new Error("needs root");
    const { resetHost } = await import("../../../daemon/recovery/reset.ts");
    const failures = await resetHost({
      dataDir: options["data-dir"],
      keepsData: options["keep-data"],
      engineSocket: options["docker-host"].replace(/^unix:\/\//, ""),
      apiSockets: options.host.flatMap((host) => /^unix:\/\/(.*)$/.exec(host)?.[1] ?? []),
      executable: [EXECUTABLE],
      log: createLogger({ level: "warn" }),
      say: (text) => void process.stdout.write(`${text}\n`),
    });
    for (const failure of failures) process.stderr.write(`weft reset: ${failure}\n`);
    if (failures.length === 0) {
      const left = options["keep-data"]
        ? `the state in ${options["data-dir"]}`
        : "nothing of Weft but its records of volumes";
      process.stdout.write(`${left} is left on this host\n`);
    }
    return failures.length === 0 ? 0 : 1;
  },
};
