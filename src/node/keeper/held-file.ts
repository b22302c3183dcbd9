/** The floating addresses that the keeper holds, as JSON. Its file is in memory, because they end with the boot. */
import { rmSync } from "node:fs";
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { readIfPresent, writeFileAtomic } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { canonicalAddress } from "../../base/net/ip-address.ts";
import {
  integerIn,
  type JSONObject,
  listOf,
  objectOf,
  parseObject,
  stringField,
  textsOf,
} from "./decode-state.ts";
import { HELD_FILE, type HeldAddress } from "./protocol.ts";

export function decodeHeldAddresses(body: JSONObject): readonly HeldAddress[] {
  return listOf(body["addresses"], "addresses").map((value) => {
    const object = objectOf(value, "a floating address");
    return {
      address: checked(stringField(object, "address")),
      link: stringField(object, "link"),
      term: integerIn(object["term"], "term", 0, Number.MAX_SAFE_INTEGER),
      successors: textsOf(object["successors"], "successors").map(checked),
    };
  });
}

/** An unreadable file lists nothing, and its addresses expire. */
export function readHeldFile(path: string): readonly HeldAddress[] {
  try {
    const file = parseObject(readIfPresent(path) ?? "", path);
    return decodeHeldAddresses({ addresses: file["held"] ?? file["addresses"] });
  } catch {
    return [];
  }
}

/**
 * A keeper of 0.3.0 calls the list `addresses`, and must not continue with this one. It would renew an IPv6 address
 * without its route. So the addresses expire after a downgrade, and a node takes them again.
 */
export function writeHeldFile(path: string, held: readonly HeldAddress[]): void {
  if (held.length === 0) rmSync(path, { force: true });
  else writeFileAtomic(path, JSON.stringify({ held }));
}

/** The host's interfaces without floating addresses. Nothing may advertise those, or take them for the node's own. */
export function ownInterfaces(): NodeJS.Dict<NetworkInterfaceInfo[]> {
  const interfaces = networkInterfaces();
  const held = new Set(readHeldFile(HELD_FILE).map(({ address }) => address));
  if (held.size === 0) return interfaces;
  return Object.fromEntries(
    Object.entries(interfaces).map(([name, all = []]) => [
      name,
      all.filter(({ address }) => !held.has(address)),
    ]),
  );
}

function checked(text: string): string {
  const address = canonicalAddress(text);
  if (address === undefined) throw new InvalidParameterError(`${text} is not an address`);
  return address;
}
