/** Keeps the list of the Engine's local volumes. Managers return tasks to the node that has theirs. */

import { type Clock, within } from "../../base/clock.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type CopyRecord } from "../../shared/cluster/objects.ts";
import type { CopyRecorder } from "./copy-recorder.ts";
import { type VolumeListing, type VolumeReport, volumeReportOf } from "./volume-report.ts";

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
  #listing: VolumeListing = { names: {}, needed: new Set() };

  constructor({ copies, clock, log }: LocalVolumeListComponents, onListed: () => void) {
    this.#clock = clock;
    this.#reconciler = new Reconciler({
      clock,
      retryMs: RETRY_MS,
      pass: async () => {
        this.#listing = await copies.localVolumes();
        onListed();
      },
      onError: (error) => log.debug("the container runtime does not list its volumes", { error }),
    });
  }

  reportWith(records: readonly CopyRecord[]): VolumeReport {
    return volumeReportOf(this.#listing, records);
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
