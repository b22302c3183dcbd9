/** The writes that a program has acknowledged. */
export class Ledger {
  readonly #ids = new Set<string>();

  add(id: string): void {
    this.#ids.add(id);
  }

  /** Counts the writes that `read` lacks, although they were acknowledged before it began. Each loss counts once. */
  async lost(read: (ids: readonly string[]) => Promise<readonly string[]>): Promise<number> {
    const expected = new Set(this.#ids);
    const lost = expected.difference(new Set(await read([...expected])));
    for (const id of lost) this.#ids.delete(id);
    return lost.size;
  }
}
