/** Adds entries without an effect to etcd's log. etcd has no call that shortens its log, but later entries push earlier ones out. */
import type { EtcdClient } from "./etcd-client.ts";
import { bytesOf } from "./keys.ts";

/** The number of small entries that are sent together. Users' writes wait for one such group at most. */
const ENTRIES_AT_ONCE = 50;

/** Deletes a key of this length that does not exist. That adds an entry to the log, and no revision. */
export async function writeEmptyEntry(client: EtcdClient, bytes: number): Promise<void> {
  const key = bytesOf("x".repeat(bytes));
  await client.txn({ success: [{ request: { case: "requestDeleteRange", value: { key } } }] });
}

/** Adds more than `count` small entries. */
export async function writeEmptyEntries(
  client: EtcdClient,
  count: number,
  signal: AbortSignal,
): Promise<void> {
  for (let written = 0; written <= count; written += ENTRIES_AT_ONCE) {
    signal.throwIfAborted();
    await Promise.all(Array.from({ length: ENTRIES_AT_ONCE }, () => writeEmptyEntry(client, 1)));
  }
}
