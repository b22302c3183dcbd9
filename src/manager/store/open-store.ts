/** Opens the cluster's store. */
import { join } from "node:path";
import { type Clock } from "../../base/clock.ts";
import { type Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import { DriverStore } from "./driver-store.ts";
import { SqliteDriver } from "./sqlite-driver.ts";
import { StoreKeys } from "./store-keys.ts";

export interface OpenStoreInit {
  readonly dataDir: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Meters;
  /** The keys of a store with autolock; read from its directory when absent. */
  readonly keys?: StoreKeys | undefined;
}

/** The store's directory below the data directory. Deleting it deletes the cluster. */
export function storeDirectory(dataDir: string): string {
  return join(dataDir, "store");
}

/**
 * Opens or creates a manager's durable store. Only one process can open a data directory. Throws SwarmLockedError for a
 * store with autolock whose keys are not given.
 */
export async function openStore(init: OpenStoreInit): Promise<DriverStore> {
  const { clock, log, meters } = init;
  const directory = storeDirectory(init.dataDir);
  const keys = init.keys ?? StoreKeys.load(directory);
  const driver = new SqliteDriver(directory, { codec: keys });
  const components = { driver, clock, log: log.child("store"), meters, keys };
  return new DriverStore(components, await driver.load(), await driver.readSecrets());
}
