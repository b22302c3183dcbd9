/** Keeps the list of the Engine's local volumes. Managers return tasks to the node that has theirs. */
import { type Clock, within } from "../../base/clock.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type CopyRecord, type NodeDescription } from "../../shared/cluster/objects.ts";
import type { Engine, VolumeNames } from "../engine/engine.ts";

/** A description has at most 64 KB. A longer list is not reported, and managers go by the node's tasks alone. */
const LIST_BYTES_MAX = 40_000;
/** The Engine asks its volume plugins too, which may hang. The node's session then begins without the list. */
const LIST_MS_MAX = 2_000;
const RETRY_MS = 5_000;

export interface LocalVolumeListComponents {
  readonly copies: Pick<Engine, "localVolumes">;
  readonly clock: Clock;
  readonly log: Logger;
}

export class LocalVolumeList {
  readonly #clock: Clock;
  readonly #reconciler: Reconciler;
  #names: VolumeNames = {};

  constructor({ copies, clock, log }: LocalVolumeListComponents, onListed: () => void) {
    this.#clock = clock;
    this.#reconciler = new Reconciler({
      clock,
      retryMs: RETRY_MS,
      pass: async () => {
        const names = await copies.localVolumes();
        this.#names = JSON.stringify(names).length > LIST_BYTES_MAX ? {} : names;
        onListed();
      },
      onError: (error) => log.debug("the container runtime does not list its volumes", { error }),
    });
  }

  /** The names, and the last records that fit beside them. */
  reportWith(records: readonly CopyRecord[]): VolumeNames & Pick<NodeDescription, "copyRecords"> {
    let bytes = JSON.stringify(this.#names).length;
    const dropped = records.findLastIndex((record) => {
      bytes += JSON.stringify(record).length;
      return bytes > LIST_BYTES_MAX;
    });
    return { ...this.#names, copyRecords: records.slice(dropped + 1) };
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    this.#reconciler.markDirty();
    await within(this.#clock, LIST_MS_MAX, this.#reconciler.idle());
  }

  /** Does not wait for an answer that is due. */
  stop(): void {
    void this.#reconciler.stop();
  }
}
