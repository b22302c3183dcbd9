/** The kernel numbers nftables' transactions in each network namespace (linux/netfilter/nf_tables.h). */
import { CallError } from "../system/libc.ts";
import { askForNumber } from "./question.ts";

const NFT_MSG_NEWGEN = 15;
const NFT_MSG_GETGEN = 16;
const NFTA_GEN_ID = 1;

/** The number of the last transaction in the network namespace of this process. */
export function rulesetGeneration(): number {
  const answer = { type: NFT_MSG_NEWGEN, attribute: NFTA_GEN_ID };
  const generation = askForNumber({ type: NFT_MSG_GETGEN, answer });
  if (generation !== undefined) return generation;
  throw new CallError("the kernel does not number nftables' transactions", 0);
}
