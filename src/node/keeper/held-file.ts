/** The floating addresses that the keeper holds, as JSON. Its file is in memory, because they end with the boot. */

import { rmSync } from "node:fs";
import * as v from "valibot";
import { type Json } from "../../base/data/decode.ts";
import { whole } from "../../base/data/every-field.ts";
import { readIfPresent, writeFileAtomic } from "../../base/disk/files.ts";
import { canonicalAddress } from "../../base/net/ip-address.ts";
import { decode, integer, list, object, parseObject, text, textThatIs } from "./json-fields.ts";
import { type HeldAddress } from "./protocol.ts";

const address = v.pipe(
  textThatIs("an address", (given) => canonicalAddress(given) !== undefined),
  v.transform((given) => canonicalAddress(given) ?? given),
);
const heldList = object({
  addresses: list(
    object({
      address,
      link: text,
      term: integer(0, Number.MAX_SAFE_INTEGER),
      successors: list(address),
    }),
  ),
});

export function decodeHeldAddresses(body: Json): readonly HeldAddress[] {
  return whole<readonly HeldAddress[]>()(decode(heldList, body).addresses);
}

/** An unreadable file lists nothing, and its addresses expire. */
export function readHeldFile(path: string): readonly HeldAddress[] {
  try {
    const file = parseObject(readIfPresent(path) ?? "", path);
    return decodeHeldAddresses({ addresses: file["held"] });
  } catch {
    return [];
  }
}

export function writeHeldFile(path: string, held: readonly HeldAddress[]): void {
  if (held.length === 0) rmSync(path, { force: true });
  else writeFileAtomic(path, JSON.stringify({ held }));
}
