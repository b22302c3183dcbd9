/** `weft restore` */
import { systemClock } from "../../../base/clock.ts";
import { createLogger } from "../../../base/logger.ts";
import type { Command } from "../command.ts";
import { stayOnThisHost } from "../connection/local-commands.ts";
import { DAEMON_OPTIONS, readHostOptions } from "../options/daemon-options.ts";
import { type OptionTable, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { restoreWarning, summaryOf } from "./backup-summary.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  "data-dir": DAEMON_OPTIONS["data-dir"],
} as const satisfies OptionTable;

export const restoreCommand: Command = {
  summary: "Continue a cluster from a backup on this host",
  operands: "FILE",
  description: [
    "Makes this host the only manager of the cluster that 'weft backup' has saved, after the checks of 'weft backup --check'. The host must be in no cluster, and its daemon must not run.",
    "It first prints the backup's age, and asks no question. When the daemon starts, all later changes are undone: newer services are removed, and the others return to the backup's versions.",
    "Then start the daemon. On another host than before, run 'docker swarm init --force-new-cluster --advertise-addr ADDRESS' too. Before you start the old managers again, remove Weft from them with 'weft reset --force'.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "the cluster is restored", 1: "nothing was changed" },
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readHostOptions(OPTIONS, flags);
    stayOnThisHost();
    const [file, ...more] = operands;
    if (file === undefined || more.length > 0) throw new UsageError("expected one FILE");
    const { restoreBackup } = await import("../../../daemon/recovery/restore.ts");
    const backup = await restoreBackup({
      dataDir: options["data-dir"],
      file,
      clock: systemClock,
      log: createLogger({ level: "warn" }),
      onChecked: (checked) => {
        process.stdout.write(summaryOf(checked));
        process.stderr.write(restoreWarning(checked, systemClock.now()));
      },
    });
    const { nodeID, advertiseAddr } = backup.state;
    process.stdout.write(
      `this host is the cluster's manager, node ${nodeID}, which was at ${advertiseAddr}; start its daemon\n`,
    );
    return 0;
  },
};
