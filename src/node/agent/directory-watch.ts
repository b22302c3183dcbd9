/** Looks into the directories of this host's volumes and bind mounts, and notices when one gets or loses its files. */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Directory } from "../../shared/cluster/objects.ts";
import type { Engine } from "../engine/engine.ts";

/** A task may wait for the files of an empty directory, so those are read often. */
const EMPTY_POLL_MS = 1_000;
/** The other ones only inform, because the node looks again before each start. */
const POLL_MS = 30_000;

export interface DirectoryWatchComponents {
  readonly engine: Pick<Engine, "lookInto">;
  readonly clock: Clock;
}

export class DirectoryWatch {
  readonly #components: DirectoryWatchComponents;
  readonly #onChange: () => void;
  /** By path. */
  #known: ReadonlyMap<string, Directory | undefined> = new Map();
  #allReadAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(components: DirectoryWatchComponents, onChange: () => void) {
    this.#components = components;
    this.#onChange = onChange;
  }

  /** Replaces the watched paths, and reads all of them. */
  async watch(paths: readonly string[]): Promise<ReadonlyMap<string, Directory | undefined>> {
    const { engine, clock } = this.#components;
    const found = await engine.lookInto(paths);
    this.#known = new Map(paths.map((path, at) => [path, found[at]]));
    this.#allReadAt = clock.monotonic();
    this.#arm();
    return this.#known;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#timer?.cancel();
    if (this.#isStopped || this.#known.size === 0) return;
    const delayMs = [...this.#known.values()].some(isEmpty) ? EMPTY_POLL_MS : POLL_MS;
    this.#timer = this.#components.clock.timer("directories", delayMs, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const { engine, clock } = this.#components;
    const isAllDue = clock.monotonic() - this.#allReadAt >= POLL_MS;
    if (isAllDue) this.#allReadAt = clock.monotonic();
    const due = [...this.#known].filter(([, known]) => isAllDue || isEmpty(known));
    const found = await engine.lookInto(due.map(([path]) => path));
    this.#arm();
    if (due.some(([, known], at) => summaryOf(known) !== summaryOf(found[at]))) this.#onChange();
  }
}

export function isEmpty(directory: Directory | undefined): boolean {
  return directory?.hasFiles === false || directory?.storage === "absent";
}

function summaryOf(directory: Directory | undefined): string {
  const { storage, hasFiles, identity } = directory ?? {};
  return storage === "shared" ? storage : `${identity} ${hasFiles}`;
}
