/** Keeps the list of the Engine's local volumes. Managers return tasks to the node that has theirs. */

import { type Clock, within } from "../../base/clock.ts";
import { defined, present } from "../../base/data/defined.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import {
  type CopyRecord,
  type EncodedRecord,
  type NodeDescription,
} from "../../shared/cluster/objects.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import { encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import type { CopyRecorder, VolumeNames } from "./copy-recorder.ts";

/** A description has at most 64 KB. A longer list is not reported, and managers go by the node's tasks alone. */
const LIST_BYTES_MAX = 40_000;
/** The Engine asks its volume plugins too, which may hang. The node's session then begins without the list. */
const LIST_MS_MAX = 2_000;
const RETRY_MS = 5_000;

export interface LocalVolumeListComponents {
  readonly copies: Pick<CopyRecorder, "localVolumes">;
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
        this.#names =
          JSON.stringify([names.localVolumes, names.memoryVolumes]).length > LIST_BYTES_MAX
            ? {}
            : names;
        onListed();
      },
      onError: (error) => log.debug("the container runtime does not list its volumes", { error }),
    });
  }

  /** The names, and the last records that fit beside them. Those of bind mounts give way first. */
  reportWith(
    decoded: readonly CopyRecord[],
  ): VolumeNames & Pick<NodeDescription, "copyRecords" | "bindRecords"> {
    const all = decoded.map(encodeRecord);
    const isBound = ({ volume }: EncodedRecord) => isBoundPath(volume);
    const ofVolumes = all.filter((record) => !isBound(record));
    const { localVolumes, memoryVolumes } = this.#names;
    // Managers take an empty volume without a record for a loss, so the facts give way before a record does.
    const hasRoom = JSON.stringify([this.#names, ofVolumes]).length <= LIST_BYTES_MAX;
    const names = hasRoom ? this.#names : defined({ localVolumes, memoryVolumes });
    const records = [...all.filter(isBound), ...ofVolumes];
    let bytes = JSON.stringify(names).length;
    const dropped = records.findLastIndex((record) => {
      bytes += JSON.stringify(record).length;
      return bytes > LIST_BYTES_MAX;
    });
    const kept = records.slice(dropped + 1);
    const copyRecords = kept.filter((record) => !isBound(record));
    return { ...names, copyRecords, ...present({ bindRecords: kept.filter(isBound) }) };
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
