/** Pauses between attempts to reach the Engine or the keeper. Both are mostly back within a second or two. */
const FIRST_DELAY_MS = 50;
/** The longest pause. Attempts never end. */
const DELAY_MS_MAX = 1_000;

export class Backoff {
  #failures = 0;

  /** The pause after a further failure. */
  next(): number {
    const delayMs = Math.min(DELAY_MS_MAX, FIRST_DELAY_MS * 2 ** this.#failures);
    this.#failures += 1;
    return delayMs;
  }

  /** For a success. */
  reset(): void {
    this.#failures = 0;
  }
}
