/** Reads Weft's main table when it has many elements: its outline from nftables, and the elements from the kernel. */

import { decodeTable, tableOf } from "../../../kernel/nft/decode.ts";
import { decodeListing, isTimed } from "../../../kernel/nft/listing.ts";
import type { HostNft, Nft } from "../../../kernel/nft/nft.ts";
import type { ElementSet, Table } from "../../../kernel/nft/ruleset.ts";
import { dumpElements, isDumped } from "./element-dump.ts";

/** A smaller table is read faster with one listing. */
const LARGE = 2_000;
const FAMILY = "inet";

/** Undefined if the table is small or absent. `largest`: the name of its largest set. */
export async function readLargeTable(
  nft: HostNft,
  table: string,
  largest: string,
  sizeMin = LARGE,
): Promise<Table | undefined> {
  const first = await dumpElements(table, largest);
  if (first.size < sizeMin) return undefined;
  const own = decodeListing(await nft.outline(FAMILY)).filter((object) =>
    Object.values(object).some((one) => one?.table === table),
  );
  if (own.length === 0) return undefined;
  const { chains, sets } = tableOf(own);
  const timed = new Set(
    own
      .flatMap(({ set, map }) => set ?? map ?? [])
      .filter(isTimed)
      .map(({ name }) => name),
  );
  const filled = new Map<string, ElementSet>();
  for (const [name, set] of sets) {
    if (set.kind === "ct timeout" || timed.has(name)) filled.set(name, set);
    else if (name === largest) filled.set(name, { ...set, elements: first });
    else if (isDumped(name))
      filled.set(name, { ...set, elements: await dumpElements(table, name) });
    else filled.set(name, await listed(nft, table, name, set));
  }
  return { chains, sets: filled };
}

async function listed(nft: Nft, table: string, name: string, set: ElementSet): Promise<ElementSet> {
  const listing = await nft.list(`${set.kind} ${FAMILY} ${table} ${name}`);
  return (listing === undefined ? undefined : decodeTable(listing).sets.get(name)) ?? set;
}
