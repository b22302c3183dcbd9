import { partsOf } from "./long-transaction.ts";
import { isTooLong, type Nft } from "./nft.ts";
import { type NftTransaction, renderTransaction } from "./transaction.ts";

/** Runs the transaction if it is not empty. The kernel accepts all of it or nothing, unless it is too long for one message. */
export async function commit(nft: Pick<Nft, "run">, transaction: NftTransaction): Promise<void> {
  if (transaction.length === 0) return;
  try {
    await nft.run(renderTransaction(transaction));
  } catch (error) {
    if (!isTooLong(error)) throw error;
    const parts = partsOf(transaction, (commands) => renderTransaction(commands).length);
    for (const part of parts) await nft.run(renderTransaction(part));
  }
}
