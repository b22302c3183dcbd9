/** `weft keeper` */
import { createLogger } from "../../base/logger.ts";
import { keeperVersion } from "../../node/keeper/keeper-version.ts";
import type { Command } from "./command.ts";
import { requireKernelAccess } from "./kernel-access.ts";
import { EXECUTABLE, logLevelOf } from "./options/common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./options/daemon-options.ts";
import type { OptionTable } from "./options/options.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  "data-dir": DAEMON_OPTIONS["data-dir"],
  "log-level": DAEMON_OPTIONS["log-level"],
  detach: {
    kind: "boolean",
    help: "start a keeper in the background if none runs, and exit when it answers",
  },
} as const satisfies OptionTable;

export const keeperCommand: Command = {
  summary: "Run the process that holds published ports while the daemon restarts",
  description: [
    "The keeper reserves published ports, answers the containers' DNS queries, and is the Docker Engine's network plugin. It keeps running while the daemon restarts.",
    "'weft daemon' starts a keeper when none runs. Start it separately only at boot, before the Docker Engine, because the Engine waits for its plugins. Needs root.",
  ],
  options: OPTIONS,
  async run(words) {
    requireKernelAccess();
    const options = readHostOptions(OPTIONS, words);
    const dataDir = options["data-dir"];
    const logLevel = logLevelOf(options["log-level"]);
    const version = keeperVersion();
    if (options.detach) {
      const { ensureKeeper } = await import("../../node/keeper/launch.ts");
      const log = createLogger({ level: logLevel });
      await ensureKeeper({ dataDir, version, executable: [EXECUTABLE], log, logLevel });
      return 0;
    }
    const { reportCrashes } = await import("../../kernel/system/crash-report.ts");
    reportCrashes("keeper");
    const { runKeeper } = await import("../../node/keeper/main.ts");
    await runKeeper({ dataDir, version, logLevel });
    return 0;
  },
};
