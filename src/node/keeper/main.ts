/** Runs the keeper as a process, until a signal or a call of the daemon stops it. */

import { isAbsolute } from "node:path";
import { systemClock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { createLogger, type Logger, type LogLevel } from "../../base/logger.ts";
import { reserveLowDescriptors } from "../../kernel/nft/low-descriptors.ts";
import { boundedStderr } from "./bounded-log.ts";
import { Keeper } from "./keeper.ts";

export interface RunKeeperOptions {
  readonly dataDir: string;
  readonly version: string;
  readonly logLevel?: LogLevel;
  /** Defaults to the keeper's own log with a size limit. */
  readonly log?: Logger;
  readonly keeperSocket?: string;
  readonly pluginSocket?: string;
}

const SIGNALS = ["SIGTERM", "SIGINT"] as const;

/** Runs until SIGTERM, SIGINT or the daemon's stop call. Resolves when everything is released. */
export async function runKeeper(options: RunKeeperOptions): Promise<void> {
  const { logLevel, log: given, ...init } = options;
  if (!isAbsolute(init.dataDir)) {
    throw new InvalidParameterError(`data directory ${init.dataDir} is not an absolute path`);
  }
  const log = given ?? createLogger({ level: logLevel, room: "keeper", write: boundedStderr() });
  // The keeper must survive the terminal that it was started from.
  process.on("SIGHUP", () => {});
  // libnftables is loaded later, when thousands of ports may be reserved.
  reserveLowDescriptors();
  const keeper = new Keeper({ clock: systemClock, log }, init);
  await keeper.start();
  await Promise.race([keeper.stopRequested, ...SIGNALS.map(signalled)]);
  // Stopping may wait for open connections. A second signal exits at once.
  for (const signal of SIGNALS) process.removeAllListeners(signal);
  await keeper.stop();
}

function signalled(name: (typeof SIGNALS)[number]): Promise<void> {
  return new Promise((resolve) => process.once(name, () => resolve()));
}
