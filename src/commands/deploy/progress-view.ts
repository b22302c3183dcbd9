/** Shows one line for each service. A terminal rewrites these lines, and a pipeline gets each one that has changed. */

export interface Output {
  /** Absent in a pipeline. */
  readonly size: () => { readonly columns: number; readonly rows: number } | undefined;
  readonly write: (text: string) => void;
}

export class ProgressView {
  readonly #output: Output;
  #shown: readonly string[] = [];

  constructor(output: Output) {
    this.#output = output;
  }

  show(lines: readonly string[]): void {
    const size = this.#output.size();
    const before = this.#shown;
    // The cursor cannot return to a line that has scrolled away.
    if (size === undefined || Math.max(lines.length, before.length) >= size.rows) {
      for (const line of lines) if (!before.includes(line)) this.#output.write(`${line}\n`);
    } else if (lines.join("\n") !== before.join("\n")) {
      const erase = before.length === 0 ? "" : `\x1b[${before.length}F\x1b[J`;
      // A wrapped line would count as two.
      this.#output.write(
        erase + lines.map((line) => `${line.slice(0, size.columns - 1)}\n`).join(""),
      );
    }
    this.#shown = lines;
  }
}
