/** Collects failed allocations. */
export class Problems {
  readonly #texts: string[];

  constructor(known: Iterable<string> = []) {
    this.#texts = [...known];
  }

  get texts(): readonly string[] {
    return this.#texts;
  }

  add(subject: string, reason: string): void {
    this.#texts.push(`${subject}: ${reason}`);
  }
}
