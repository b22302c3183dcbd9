/** Finds out which of the devices and paths that services name are on this host, and follows them as they come and go. */
import { statSync } from "node:fs";
import type { Clock, Timer } from "../../base/clock.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { Engine } from "../engine/engine.ts";
import type { FactsOf } from "./facts.ts";

/** The managers learn of a new device within this time. */
export const DEVICE_POLL_MS = 2_000;

export interface DeviceWatchComponents {
  readonly facts: FactsOf<"DeviceWatch">;
  readonly clock: Clock;
  readonly engine: Pick<Engine, "lookInto">;
}

export class DeviceWatch {
  readonly #components: DeviceWatchComponents;
  #timer: Timer | undefined;
  /** The paths outside /dev, by the last look. */
  #others: ReadonlyMap<string, boolean> = new Map();
  #wanted: readonly string[] = [];

  constructor(components: DeviceWatchComponents) {
    this.#components = components;
  }

  /** Replaces the earlier paths. */
  watch(paths: readonly string[]): void {
    const { clock } = this.#components;
    this.stop();
    this.#wanted = paths;
    this.#report();
    if (!paths.every(isInDev)) void this.#lookForOthers(paths);
    if (paths.length > 0)
      this.#timer = clock.timer("devices", DEVICE_POLL_MS, () => this.watch(paths));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#wanted = [];
  }

  /** Other file systems than /dev may hang. A path counts as present unless the look shows its absence. */
  async #lookForOthers(wanted: readonly string[]): Promise<void> {
    const paths = wanted.filter((path) => !isInDev(path));
    const found = await this.#components.engine.lookInto(paths);
    if (this.#wanted !== wanted) return;
    this.#others = new Map(paths.map((path, at) => [path, found[at]?.storage !== "absent"]));
    this.#report();
  }

  #report(): void {
    const { facts } = this.#components;
    const found = Object.fromEntries(
      this.#wanted.flatMap((path) => {
        const isPresent = isInDev(path) ? isDevice(path) : this.#others.get(path);
        return isPresent === undefined ? [] : [[path, isPresent]];
      }),
    );
    if (!sameValue(found, facts.now.devices)) facts.set("devices", found);
  }
}

function isInDev(path: string): boolean {
  return path.startsWith("/dev/");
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
