import { type Clock, systemClock } from "../../../base/clock.ts";
import { silentLogger } from "../../../base/logger.ts";
import { DriverStore } from "../driver-store.ts";
import type { Store } from "../store.ts";
import { MemoryDriver } from "./memory-driver.ts";

/** A store in memory, for tests and simulations. */
export function createMemoryStore(init: { readonly clock?: Clock } = {}): Store {
  const driver = new MemoryDriver();
  const components = { driver, clock: init.clock ?? systemClock, log: silentLogger };
  return new DriverStore(components, driver.state, new Map());
}
