/** Collects the images that the Engine's events name, so that a reader inspects those and needs no new list. */

/** The number of changed images beyond which a list costs less than their inspections. */
const CHANGES_MAX = 1_000;

export class ImageChanges {
  /** The changed images' IDs, and the names of pulls. Undefined if a change may be missing. */
  #changed: Set<string> | undefined;
  #isWatched = false;

  setWatched(isWatched: boolean): void {
    this.#isWatched = isWatched;
    this.lose();
  }

  /** Notes a changed image. The event of a prune names no image. */
  note(image: string | undefined): void {
    if (!image || this.#changed?.size === CHANGES_MAX) this.lose();
    else this.#changed?.add(image);
  }

  /** Notes that a change may be missing, so the reader's next turn needs a list. */
  lose(): void {
    this.#changed = undefined;
  }

  /** Gives `update` the images that have changed since the last call, or undefined if it must list them. */
  async read(update: (changed: readonly string[] | undefined) => Promise<void>): Promise<void> {
    const changed = this.#changed && [...this.#changed];
    this.#changed = this.#isWatched ? new Set() : undefined;
    try {
      await update(changed);
    } catch (error) {
      this.lose();
      throw error;
    }
  }
}
