/**
 * The volumes of removed stacks. A later `weft rm --volumes` needs them, because a volume's label does not tell whether the
 * stack's last file called it external. Each record is a hidden secret.
 */
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const PREFIX = `${HIDDEN_PREFIX}removed~`;

/** The sources of a stack's mounts, which can be templates. */
export interface StackVolumes {
  readonly own: readonly string[];
  readonly external: readonly string[];
}

/** The volumes of the removed stacks, by the stack's name. */
export function removedStacksIn(snapshot: Snapshot): ReadonlyMap<string, StackVolumes> {
  const records = snapshot.list("secret").filter(({ spec }) => spec.name.startsWith(PREFIX));
  return new Map(
    records.map((secret) => [
      secret.spec.name.slice(PREFIX.length),
      contentOf(secret) as StackVolumes,
    ]),
  );
}

export function putRemovedStack(tx: Transaction, stack: string, volumes: StackVolumes): void {
  putRecord(tx, PREFIX + stack, volumes);
}

export function deleteRemovedStack(tx: Transaction, stack: string): void {
  tx.delete("secret", recordID(PREFIX + stack));
}
