/**
 * Records that the managers store as secrets, with a name that no user's secret can have. The API hides them. They are
 * encrypted, moved and backed up like secrets (decision 29).
 */

import { onceForEach } from "../../../base/data/memo.ts";
import { derivedID, type SecretID } from "../../../base/ids.ts";
import type { Payload, Secret } from "../../../shared/cluster/objects.ts";
import type { Transaction } from "../store.ts";

/** Stored records of every kind have this prefix. */
export const HIDDEN_PREFIX = "~acme~";

export function isHiddenRecord({ spec }: Pick<Payload, "spec">): boolean {
  return spec.name.startsWith(HIDDEN_PREFIX);
}

export function recordID(name: string): SecretID {
  return derivedID<SecretID>(Buffer.from(name));
}

export function putRecord(tx: Transaction, name: string, content: object): void {
  const data = Buffer.from(JSON.stringify(content)).toString("base64");
  tx.put("secret", { id: recordID(name), spec: { name, labels: {}, data } });
}

/** A record's content. It needs no check, because only `putRecord` writes this data. */
export const contentOf = onceForEach(
  ({ spec }: Secret) => JSON.parse(Buffer.from(spec.data, "base64").toString()) as object,
);
