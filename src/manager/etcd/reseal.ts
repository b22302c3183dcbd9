/** Encrypts the values in etcd again, after the managers' key has changed. */

import { chunksOf } from "../../shared/protocol/chunks.ts";
import { BATCH_BYTES } from "../store/batches.ts";
import type { ValueCodec } from "../store/value-codec.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { KeyValue } from "./gen/etcd_pb.ts";
import { isUnchanged, OBJECT_KEYS, putAgain, SECRET_KEYS, textOf } from "./keys.ts";
import { pagesOf } from "./pages.ts";

/** The time limit for writing one page, as on a slow link. */
const WRITE_MS_MAX = 30_000;

/**
 * Gives all values the current key. A value that is written meanwhile is left out, because it already has that key.
 * `guards`: comparisons that fail if this manager may not write any more.
 */
export async function reseal(
  client: EtcdClient,
  codec: ValueCodec,
  guards: () => readonly ReturnType<typeof isUnchanged>[],
): Promise<void> {
  /** Returns false, and writes nothing, if one of the values was written meanwhile. */
  const resealAll = async (kvs: readonly KeyValue[]): Promise<boolean> => {
    const old = kvs.filter(({ value }) => !codec.isCurrent(textOf(value)));
    if (old.length === 0) return true;
    const unchanged = old.map(({ key, modRevision }) => isUnchanged(key, modRevision));
    const success = old.map((kv) => putAgain(kv, codec));
    return (await client.txn({ compare: [...unchanged, ...guards()], success }, WRITE_MS_MAX))
      .succeeded;
  };
  for (const range of [OBJECT_KEYS, SECRET_KEYS]) {
    for await (const page of pagesOf(client, range)) {
      // A page can be larger than etcd's limit for a request.
      for (const kvs of chunksOf(page, BATCH_BYTES, ({ value }) => value.length)) {
        if (!(await resealAll(kvs))) for (const kv of kvs) await resealAll([kv]);
      }
    }
  }
}
