/** A dormant table has all its rules, but no packet passes them. The JSON of older nftables does not show that flag reliably. */
import { attribute } from "../netlink/message.ts";
import { askForNumber } from "./question.ts";

const NFT_MSG_NEWTABLE = 0;
const NFT_MSG_GETTABLE = 1;
const NFTA_TABLE_NAME = 1;
const NFTA_TABLE_FLAGS = 2;
const NFT_TABLE_F_DORMANT = 1;
const NFPROTO_INET = 1;

/** For a table of the family inet. False if it does not exist. */
export function isDormant(table: string): boolean {
  const flags = askForNumber({
    type: NFT_MSG_GETTABLE,
    family: NFPROTO_INET,
    attributes: [attribute(NFTA_TABLE_NAME, Buffer.from(`${table}\0`))],
    answer: { type: NFT_MSG_NEWTABLE, attribute: NFTA_TABLE_FLAGS },
  });
  return ((flags ?? 0) & NFT_TABLE_F_DORMANT) !== 0;
}
