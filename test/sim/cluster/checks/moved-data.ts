/** No program runs on a copy that lacks a write, as one that a move has begun to fill or has left behind. */
import { onceForEach } from "../../../../src/base/data/memo.ts";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { type Check, Violation } from "./check.ts";

/** What the simulated rsync has done. A copy is named as "files on n1". */
class CopiedData {
  readonly #uses = new Map<string, number>();
  /** The reason why a copy must not be used. */
  readonly #faults = new Map<string, string>();
  /** Targets that nothing has used yet. */
  readonly #filled = new Map<
    string,
    { readonly source: string; readonly uses: number | undefined }
  >();

  /** Returns the function that completes the copy. */
  beginCopy(source: string, target: string): () => void {
    this.use(source, "rsync");
    const uses = this.#uses.get(source);
    this.#faults.set(target, "is partial");
    return () => {
      this.#faults.delete(target);
      this.#filled.set(target, { source, uses });
    };
  }

  /** A user has chosen the copy although it is stale. */
  accept(copy: string): void {
    this.#faults.delete(copy);
  }

  use(copy: string, user: string): void {
    const filled = this.#filled.get(copy);
    if (filled !== undefined) {
      this.#filled.delete(copy);
      this.#faults.set(filled.source, "is stale");
      if (this.#uses.get(filled.source) !== filled.uses) this.#faults.set(copy, "lacks writes");
    }
    if (this.#faults.has(copy))
      throw new Violation(`${user} uses ${copy}, which ${this.#faults.get(copy)}`);
    this.#uses.set(copy, (this.#uses.get(copy) ?? 0) + 1);
  }
}

export const copiedDataOf = onceForEach((_cluster: Cluster) => new CopiedData());

export function isOfMove({ service }: Program): boolean {
  return service.startsWith("weft-move-");
}

export function movedData(cluster: Cluster): Check {
  return {
    name: "one usable copy of a moved volume",
    always() {
      for (const { config, host } of cluster.programs.filter((each) => !isOfMove(each))) {
        for (const { source } of config.mounts)
          copiedDataOf(cluster).use(`${source} on ${host.name}`, config.name);
      }
    },
    settled: () =>
      cluster.objects?.list("cluster")[0]?.volumeMoves?.length ? "a volume still moves" : undefined,
  };
}
