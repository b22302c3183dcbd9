/** Looks into the directories of this host's volumes and bind mounts, and notices when one gets or loses its files. */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Directory } from "../../shared/cluster/objects.ts";
import type { Engine } from "../engine/engine.ts";

/** A directory for which a task waits is read so often, until it has files. */
const AWAITED_POLL_MS = 1_000;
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
  #awaited: readonly string[] = [];
  #filling: readonly string[] = [];
  #allReadAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(components: DirectoryWatchComponents, onChange: () => void) {
    this.#components = components;
    this.#onChange = onChange;
  }

  /**
   * Replaces the watched paths, and reads all of them. Tasks wait for the `awaited` ones. A task that has just started is
   * about to fill the `written` ones, so those count as awaited until all are read again.
   */
  async watch(
    paths: readonly string[],
    { awaited, written }: Record<"awaited" | "written", readonly string[]>,
  ): Promise<ReadonlyMap<string, Directory | undefined>> {
    const { engine, clock } = this.#components;
    const found = await engine.lookInto(paths);
    const known = new Map(paths.map((path, at) => [path, found[at]]));
    this.#known = known;
    this.#awaited = awaited.filter(
      (path) => isEmpty(known.get(path)) || known.get(path)?.storage === "late",
    );
    this.#filling = written.filter((path) => isEmpty(known.get(path)));
    this.#allReadAt = clock.monotonic();
    this.#arm();
    return known;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  get #urgent(): readonly string[] {
    return [...this.#awaited, ...this.#filling];
  }

  #arm(): void {
    this.#timer?.cancel();
    if (this.#isStopped || this.#known.size === 0) return;
    const delayMs = this.#urgent.length > 0 ? AWAITED_POLL_MS : POLL_MS;
    this.#timer = this.#components.clock.timer("directories", delayMs, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const { engine, clock } = this.#components;
    const isAllDue = this.#urgent.length === 0 || clock.monotonic() - this.#allReadAt >= POLL_MS;
    if (isAllDue) [this.#allReadAt, this.#filling] = [clock.monotonic(), []];
    const [known, due] = [this.#known, isAllDue ? [...this.#known.keys()] : this.#urgent];
    const found = await engine.lookInto(due);
    this.#arm();
    if (due.some((path, at) => summaryOf(known.get(path)) !== summaryOf(found[at])))
      this.#onChange();
  }
}

export function isEmpty(directory: Directory | undefined): boolean {
  return directory?.hasFiles === false || directory?.storage === "absent";
}

function summaryOf(directory: Directory | undefined): string {
  const { storage, hasFiles, identity } = directory ?? {};
  return storage === "shared" ? storage : `${storage} ${identity} ${hasFiles}`;
}
