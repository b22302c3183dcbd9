/** Reads Weft's main table when it has many elements: its outline from nftables, and the elements from the kernel. */

import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { HostNft, Nft } from "../../../kernel/nft/nft.ts";
import type { ElementSet, Table } from "../../../kernel/nft/ruleset.ts";
import { isObject, objectOf, objectsOf, stringOf } from "../../../kernel/system/tool-json.ts";
import { dumpElements, isDumped } from "./element-dump.ts";

/** A smaller table is read faster with one listing. */
const LARGE = 2_000;
const FAMILY = "inet";

/** Undefined if the table is small or absent, or cannot be read in this way. `largest`: the name of its largest set. */
export async function readLargeTable(
  nft: HostNft,
  table: string,
  largest: string,
  sizeMin = LARGE,
): Promise<Table | undefined> {
  const first = await dumpElements(table, largest);
  if (first.size < sizeMin) return undefined;
  const outline = await nft.outline(FAMILY);
  const objects = isObject(outline) ? outline["nftables"] : outline;
  const own = objectsOf(objects, "nft's listing").filter((object) =>
    Object.values(object).some((one) => isObject(one) && stringOf(one, "table") === table),
  );
  if (own.length === 0) return undefined;
  const { chains, sets } = decodeTable(own);
  const timed = new Set(own.filter(isTimed).map((object) => nameOf(object)));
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

/** Packets add the elements of such a set, so they are not compared. */
function isTimed(object: Readonly<Record<string, unknown>>): boolean {
  const flags = (objectOf(object, "set") ?? objectOf(object, "map"))?.["flags"];
  return Array.isArray(flags) && flags.includes("timeout");
}

function nameOf(object: Readonly<Record<string, unknown>>): string {
  return stringOf(objectOf(object, "set") ?? objectOf(object, "map") ?? {}, "name") ?? "";
}
