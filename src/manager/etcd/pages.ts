/**
 * Reads a range of keys in pages of about BATCH_BYTES. etcd limits a page only by its number of keys, so each page's
 * size decides the next one's limit. Each kind of object starts with one key, because kinds differ most in size.
 */
import { BATCH_BYTES } from "../store/batches.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { KeyValue } from "./gen/etcd_pb.ts";

const PAGE_KEYS_MAX = 2_000;
/** A page has at most so many times the keys of the previous one, whose values may have been unusually small. */
const GROWTH_MAX = 4;
/** The time limit for one page, on a busy host. After a failure the caller starts again at the first page. */
const PAGE_MS_MAX = 30_000;
const SLASH = "/".charCodeAt(0);

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** An etcd revision that this member has. Without it, each page has the newest values. */
  readonly revision?: bigint;
}

export async function* pagesOf(
  client: Pick<EtcdClient, "range">,
  range: KeyRange,
): AsyncGenerator<readonly KeyValue[]> {
  const { revision = 0n } = range;
  let { key, rangeEnd } = range;
  let limit = 1;
  for (;;) {
    const request = { key, rangeEnd, revision, serializable: revision > 0n, limit: BigInt(limit) };
    const page = await client.range(request, PAGE_MS_MAX).catch((error: unknown) => {
      // The page may have been too large for a message or for the deadline.
      if (limit === 1) throw error;
      return client.range({ ...request, limit: 1n }, PAGE_MS_MAX);
    });
    const last = page.kvs.at(-1);
    if (last !== undefined) {
      yield page.kvs;
      key = Buffer.concat([last.key, Buffer.of(0)]);
    }
    if (page.more && last !== undefined) {
      if (rangeEnd === range.rangeEnd) rangeEnd = endOfKind(last.key);
      limit = limitAfter(page.kvs);
    } else if (rangeEnd === range.rangeEnd) return;
    else [rangeEnd, limit] = [range.rangeEnd, 1];
  }
}

function limitAfter(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  const fitting = Math.ceil((kvs.length * BATCH_BYTES) / bytes);
  return Math.min(fitting, kvs.length * GROWTH_MAX, PAGE_KEYS_MAX);
}

/** The end of the keys that begin as this one does, up to its last slash. */
function endOfKind(key: Uint8Array): Uint8Array {
  return Buffer.concat([key.subarray(0, key.lastIndexOf(SLASH)), Buffer.of(SLASH + 1)]);
}
