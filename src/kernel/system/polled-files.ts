/**
 * Small files of /proc that are read every second. They stay open, because opening such a file costs the kernel twenty
 * times as much as reading it.
 */
import { closeSync, existsSync, openSync, readSync } from "node:fs";

/** The content of longer files is cut. */
const LENGTH_MAX = 4_096;

export class PolledFiles {
  readonly #open = new Map<string, number>();
  readonly #buffer = Buffer.allocUnsafeSlow(LENGTH_MAX);

  /** The content without white space at its ends. Undefined if the file does not exist. */
  read(path: string): string | undefined {
    const known = this.#open.get(path);
    if (known !== undefined) {
      try {
        return this.#content(known);
      } catch {
        // The link of this setting is gone. Another one may have its name.
        this.#close(path, known);
      }
    }
    // An error of `openSync` costs more than this question, and some files are mostly absent.
    if (!existsSync(path)) return undefined;
    const file = openSync(path, "r");
    this.#open.set(path, file);
    return this.#content(file);
  }

  /** Whether the file exists with another content than this. */
  differs(path: string, content: string): boolean {
    return (this.read(path) ?? content) !== content;
  }

  /** Closes all files except these. */
  keep(paths: { has(path: string): boolean }): void {
    for (const [path, file] of this.#open) if (!paths.has(path)) this.#close(path, file);
  }

  close(): void {
    this.keep(new Set());
  }

  #content(file: number): string {
    const length = readSync(file, this.#buffer, 0, LENGTH_MAX, 0);
    return this.#buffer.toString("latin1", 0, length).trim();
  }

  #close(path: string, file: number): void {
    this.#open.delete(path);
    closeSync(file);
  }
}
