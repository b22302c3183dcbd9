/** The space that rsync needs on the target, at the worst moment of a move. Pure. */

/** Reads the output of `du -ak`, which arrives in pieces. */
export class FileSizes {
  /** Bytes on the disk by path. */
  readonly files = new Map<string, number>();
  #rest = "";
  #previous = "";

  add(text: string): void {
    const lines = (this.#rest + text).split("\n");
    this.#rest = lines.pop() ?? "";
    for (const line of lines) {
      const [, kilobytes, path] = /^(\d+)\t(.+)$/.exec(line) ?? [];
      if (path === undefined) continue;
      // A directory follows its content.
      if (!this.#previous.startsWith(`${path}/`)) this.files.set(path, 1024 * Number(kilobytes));
      this.#previous = path;
    }
  }
}

/**
 * The bytes beyond the difference of the two copies' sizes. rsync builds a changed file beside the old one, and may reach
 * the files that shrink last. `--inplace` would save that, but damages files that were hard links in an earlier pass.
 */
export function workingBytes(source: FileSizes, target: FileSizes, isInUse: boolean): number {
  let [largest, shrinking] = [0, 0];
  for (const [path, bytes] of source.files) {
    const old = target.files.get(path);
    if (isInUse || old !== undefined) largest = Math.max(largest, bytes);
    shrinking += Math.max(0, (old ?? 0) - bytes);
  }
  return largest + shrinking;
}
