import type { HostNft } from "../../../kernel/nft/nft.ts";

/** The events of earlier transactions have long been compared. One that has not causes an audit. */
const GENERATIONS_KEPT = 64;

/** Recognizes this process' transactions among nftables' events, by the kernel's number of each. */
export class OwnTransactions {
  /** The given one, which notes the number of each transaction. */
  readonly nft: HostNft;
  #generations: readonly number[] = [];

  constructor(nft: HostNft) {
    this.nft = {
      ...nft,
      run: async (transaction) => {
        const before = nft.generation();
        await nft.run(transaction);
        // A transaction without effect gets no number. With a larger step, another program had a transaction too.
        if (nft.generation() !== before + 1) return;
        this.#generations = [...this.#generations, before + 1].slice(-GENERATIONS_KEPT);
      },
    };
  }

  has(generation: number | undefined): boolean {
    return generation !== undefined && this.#generations.includes(generation);
  }
}
