/**
 * nftables of another network namespace, in process. This thread enters the namespace for the few milliseconds of a
 * command. A process for each command would take five to ten times as long. A context may reopen its socket during the
 * command, and gets one of that namespace.
 */
import type { Clock } from "../../base/clock.ts";
import { type Context, type Library, newContext, OUTPUT_JSON } from "./libnftables.ts";
import { isAbsent, type Nft, NftError } from "./nft.ts";

/** The kernel cleans up for about 15 ms after a transaction. Closing a netfilter socket before that blocks. */
export const CLOSE_AFTER_MS = 100;

export interface EnteredNftComponents {
  readonly library: Library;
  /** Runs `work` in the network namespace of that file. */
  readonly within: <T>(path: string, work: () => T) => T;
  readonly clock: Clock;
  /** Whether another thread uses the library. No context is freed then. */
  readonly isBusy: () => boolean;
}

/** `path`: the namespace's file. Commands run synchronously. Must be closed. */
export class EnteredNft implements Nft {
  readonly version = "libnftables";
  readonly #components: EnteredNftComponents;
  readonly #path: string;
  #context: Context | undefined;

  constructor(components: EnteredNftComponents, path: string) {
    this.#components = components;
    this.#path = path;
  }

  async run(transaction: string): Promise<void> {
    this.#command(transaction, 0);
  }

  async list(what: string): Promise<unknown> {
    try {
      return JSON.parse(this.#command(`list ${what}`, OUTPUT_JSON));
    } catch (error) {
      if (error instanceof NftError && isAbsent(error.stderr)) return undefined;
      throw error;
    }
  }

  /** Does not block. */
  async close(): Promise<void> {
    const context = this.#context;
    this.#context = undefined;
    if (context !== undefined) this.#free(context);
  }

  #command(text: string, outputFlags: number): string {
    const { library, within } = this.#components;
    return within(this.#path, () => {
      const context = (this.#context ??= newContext(library));
      library.setOutputFlags(context, outputFlags);
      const status = library.run(context, text);
      const output = library.outputOf(context);
      const stderr = library.errorOf(context);
      if (status !== 0) throw new NftError(text, stderr);
      return output;
    });
  }

  #free(context: Context): void {
    const { clock, isBusy, library } = this.#components;
    clock.timer("nft context", CLOSE_AFTER_MS, () => {
      if (isBusy()) this.#free(context);
      else library.free(context);
    });
  }
}
