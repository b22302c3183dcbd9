/** Finds out which of the devices that services name are on this host, and follows them as they are plugged in and out. */
import { statSync } from "node:fs";
import type { Clock, Timer } from "../../base/clock.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { FactsOf } from "./facts.ts";

/** The managers learn of a new device within this time. */
export const DEVICE_POLL_MS = 2_000;

export interface DeviceWatchComponents {
  readonly facts: FactsOf<"DeviceWatch">;
  readonly clock: Clock;
}

export class DeviceWatch {
  readonly #components: DeviceWatchComponents;
  #timer: Timer | undefined;

  constructor(components: DeviceWatchComponents) {
    this.#components = components;
  }

  /** Replaces the earlier paths. */
  watch(paths: readonly string[]): void {
    const { facts, clock } = this.#components;
    this.stop();
    const found = Object.fromEntries(paths.map((path) => [path, isDevice(path)]));
    if (!sameValue(found, facts.now.devices)) facts.set("devices", found);
    if (paths.length > 0)
      this.#timer = clock.timer("devices", DEVICE_POLL_MS, () => this.watch(paths));
  }

  stop(): void {
    this.#timer?.cancel();
  }
}

/** The Engine follows links, and takes a directory for all devices in it. */
function isDevice(path: string): boolean {
  try {
    const stats = statSync(path);
    return stats.isCharacterDevice() || stats.isBlockDevice() || stats.isDirectory();
  } catch {
    return false;
  }
}
