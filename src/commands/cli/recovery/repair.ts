/** `weft repair` */
import { systemClock } from "../../../base/clock.ts";
import { createLogger } from "../../../base/logger.ts";
import type { Command } from "../command.ts";
import { stayOnThisHost } from "../connection/local-commands.ts";
import { DAEMON_OPTIONS, readHostOptions } from "../options/daemon-options.ts";
import type { OptionTable } from "../options/options.ts";
import { askUnlockKey } from "./unlock-key.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  "data-dir": DAEMON_OPTIONS["data-dir"],
} as const satisfies OptionTable;

export const repairCommand: Command = {
  summary: "Repair a manager's damaged cluster store",
  description: [
    "Keeps each object that is intact. Damaged services, nodes, networks, secrets and configs come from the newest automatic copy, and the command lists them. Tasks are created again. Stop the daemon first.",
    "The damaged files stay beside the store. An intact store is not changed. With autolock, the command asks for the unlock key.",
    "On one of several managers, the command moves the state aside, damaged or not. The daemon then gets it from the others, which must have a quorum without this one. The same holds for a host that has returned to a snapshot from its time as the only manager, after it has reached the other managers.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "the store can be used", 1: "the store cannot be repaired" },
  async run(words) {
    const options = readHostOptions(OPTIONS, words);
    stayOnThisHost();
    const { repairCluster } = await import("../../../daemon/recovery/repair-cluster.ts");
    const repair = await repairCluster({
      dataDir: options["data-dir"],
      clock: systemClock,
      log: createLogger({ level: "warn" }),
      unlockKey: askUnlockKey,
    });
    const print = (text: string) => void process.stdout.write(`${text}\n`);
    if (repair === undefined) {
      print("the store is intact");
      return 0;
    }
    if (!("kept" in repair)) {
      print(
        `start the daemon: it gets the other managers' state. Until then the old one is in ${repair.aside}`,
      );
      return 0;
    }
    print(`${repair.kept} objects were intact`);
    for (const object of repair.fromCopy) print(`from the copy of ${repair.copy}: ${object}`);
    for (const object of repair.lost) print(`lost: ${object}`);
    print(`the damaged files are in ${repair.aside}`);
    return 0;
  },
};
