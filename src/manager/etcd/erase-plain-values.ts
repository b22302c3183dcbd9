/**
 * Makes an etcd member remove the files that have values in plain text. Weft 0.2.0 could write such values.
 *
 * etcd has no call that empties its write-ahead log. It begins a new segment when one is full, and removes the earlier
 * ones after its next snapshot. Writes without an effect cause both. The member keeps running and keeps its vote, so an
 * interruption at any point costs nothing.
 */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Clock, delay } from "../../base/clock.ts";
import { SystemError } from "../../base/errors.ts";
import { hasPlainValues } from "../store/plain-values.ts";
import { writeEmptyEntries, writeEmptyEntry } from "./empty-entries.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { SNAPSHOT_ENTRIES } from "./etcd-member.ts";
import { HEAD_KEY } from "./keys.ts";

/** The size at which etcd begins a new segment. */
const SEGMENT_BYTES = 64_000_000;
/** The size of one write that fills a segment. Users' writes wait for one of them at most. */
const FILLER_BYTES = 256 * 1024;
/** etcd looks for segments to remove every 30 s. After this time the attempt fails. */
const REMOVAL_MS_MAX = 90_000;
const REMOVAL_POLL_MS = 250;

export interface EraseInit {
  readonly client: EtcdClient;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** The present values must be encrypted already. Rejects while most managers are unreachable. */
export async function erasePlainValues(init: EraseInit): Promise<void> {
  const { client, dataDir, signal } = init;
  const { header } = await client.range({ key: HEAD_KEY });
  await eraseInLog(init);
  if (!(await hasPlainValues(dataDir, signal))) return;
  // A compaction is the last resort, because managers that are behind have to read the whole store after it.
  await client.compact(header?.revision ?? 0n, signal);
  await client.defragment(signal);
  if (await hasPlainValues(dataDir, signal)) {
    throw new SystemError(`${dataDir} still has values that are not encrypted`);
  }
}

async function eraseInLog(init: EraseInit): Promise<void> {
  const { client, dataDir, clock, signal } = init;
  const directory = join(dataDir, "member", "wal");
  const files = (suffix: string) =>
    readdirSync(directory)
      .filter((name) => name.endsWith(suffix))
      .sort();
  // etcd keeps a copy of a segment that it repaired after a crash, and never reads it.
  for (const name of files(".broken")) rmSync(join(directory, name), { force: true });
  let last = "";
  for (const name of files(".wal")) {
    if (await hasPlainValues(join(directory, name), signal)) last = name;
  }
  const isOpen = () => files(".wal").at(-1) === last;
  const isThere = () => files(".wal").includes(last);
  for (let bytes = 0; bytes < 2 * SEGMENT_BYTES && isOpen(); bytes += FILLER_BYTES) {
    signal.throwIfAborted();
    await writeEmptyEntry(client, FILLER_BYTES);
  }
  if (isThere()) await writeEmptyEntries(client, SNAPSHOT_ENTRIES, signal);
  const until = clock.monotonic() + REMOVAL_MS_MAX;
  while (isThere()) {
    if (clock.monotonic() > until) throw new SystemError(`etcd keeps ${join(directory, last)}`);
    await delay(clock, "etcd's log", REMOVAL_POLL_MS, signal);
  }
}
