/**
 * All sets of names, with a copy on disk, so a restarted keeper can answer at once. Files are written with a
 * delay. The daemon sends again what a crash loses.
 */
import { mkdir, readdir } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import type { Clock, Timer } from "../../../base/clock.ts";
import { type JsonParts, listParts, objectParts } from "../../../base/data/json-parts.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { DiskRefusedError, writeFailure } from "../../../base/disk/files.ts";
import { JournaledFile } from "../../../base/disk/journaled-file.ts";
import { ConflictError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { Serial } from "../../../base/serial.ts";
import { NameIndex } from "./name-index.ts";
import { decodeNameSetChange, type NameSetChange, nameSetID } from "./name-sets.ts";

const FORMAT: FileFormat = { current: 1, since: "0.1.0", migrations: [] };

/** No host has more networks. Further sets are refused. */
const SETS_MAX = 4_096;
/** A set that changes often is written at most this often. */
const WRITE_DELAY_MS = 2_000;
/** Time until a failed write is repeated. */
const REFUSED_DELAY_MS = 5_000;
/** Groups that are encoded without a pause. DNS clients wait less than a millisecond for them. */
const GROUPS_AT_ONCE = 200;
/**
 * The revision of a set that was read from disk. No change applies to it, so the daemon sends the whole set.
 */
const REMEMBERED = "remembered";

interface NameSet {
  readonly index: NameIndex;
  readonly revision: string;
}

export class NameStore {
  readonly #directory: string;
  readonly #log: Logger;
  readonly #sets = new Map<string, NameSet>();
  /** New sets that have arrived only in part. */
  readonly #coming = new Map<string, NameSet>();
  readonly #unwritten = new Set<string>();
  readonly #files = new Map<string, JournaledFile>();
  readonly #writes = new Serial();
  readonly #clock: Clock;
  #writing: Timer | undefined;
  /** Whether the last write failed. */
  #isRefused = false;

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Logger }, directory: string) {
    this.#directory = directory;
    this.#clock = clock;
    this.#log = log;
  }

  get(set: string): NameIndex | undefined {
    return this.#sets.get(set)?.index;
  }

  /** The sets with listen addresses. */
  zones(): readonly NameIndex[] {
    return [...this.#sets.values()]
      .map(({ index }) => index)
      .filter(({ frame }) => frame.listen !== undefined);
  }

  /** Throws ConflictError if the base revision is unknown. The caller then sends the whole set. */
  change(change: NameSetChange): void {
    const { set, base, revision, more } = change;
    const next = base === undefined ? this.#begin(change) : this.#continue(set, base);
    next.change(change);
    if (more === true) {
      this.#coming.set(set, { index: next, revision });
      return;
    }
    this.#coming.delete(set);
    this.#sets.set(set, { index: next, revision });
    this.#write(set);
  }

  /** Removes all other sets. */
  keep(sets: readonly string[]): void {
    const kept = new Set(sets);
    for (const set of [...this.#sets.keys(), ...this.#coming.keys()]) {
      if (kept.has(set)) continue;
      this.#sets.delete(set);
      this.#coming.delete(set);
      this.#write(set);
    }
  }

  async load(): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    for (const file of await readdir(this.#directory)) {
      if (file.endsWith(".json")) await this.#load(file);
    }
  }

  /** Resolves when everything is on disk. */
  async flush(): Promise<void> {
    this.#writing?.cancel();
    this.#writing = undefined;
    const sets = [...this.#unwritten];
    this.#unwritten.clear();
    await this.#writes.run(async () => {
      for (const set of sets) await this.#writeNow(set);
    });
  }

  #begin(change: NameSetChange): NameIndex {
    if (!this.#sets.has(change.set) && this.#sets.size >= SETS_MAX) {
      throw new ConflictError("the keeper has too many sets of names");
    }
    return new NameIndex(change);
  }

  #continue(set: string, base: string): NameIndex {
    for (const known of [this.#coming.get(set), this.#sets.get(set)]) {
      if (known?.revision === base) return known.index;
    }
    throw new ConflictError(`the keeper does not have revision ${base} of the names of ${set}`);
  }

  async #load(name: string): Promise<void> {
    const path = join(this.#directory, name);
    const file = new JournaledFile(path);
    try {
      const change = decodeNameSetChange(readFormatted(path, await file.read(), FORMAT));
      const index = new NameIndex(change);
      index.change(change);
      this.#sets.set(change.set, { index, revision: REMEMBERED });
      this.#files.set(change.set, file);
    } catch (error) {
      this.#log.error("cannot read names, and drops them", { path, error });
      await file.remove();
    }
  }

  #write(set: string): void {
    this.#unwritten.add(set);
    this.#writing ??= this.#clock.timer("keeper.names.write", WRITE_DELAY_MS, () => {
      void this.flush();
    });
  }

  async #writeNow(set: string): Promise<void> {
    const path = join(this.#directory, `${nameSetID(set)}.json`);
    const index = this.get(set);
    const file = this.#files.get(set) ?? new JournaledFile(path);
    try {
      if (index === undefined) {
        this.#files.delete(set);
        return await file.remove();
      }
      this.#files.set(set, file);
      await file.write(await encodeSet(set, index));
      this.#isRefused = false;
    } catch (error) {
      this.#retryWrite(set, writeFailure(path, error));
    }
  }

  /** Schedules another write, and logs the problem once. */
  #retryWrite(set: string, error: unknown): void {
    const isRefused = error instanceof DiskRefusedError;
    if (!isRefused || !this.#isRefused) this.#log.error("cannot write names", { set, error });
    this.#isRefused = isRefused;
    if (!isRefused) return;
    this.#unwritten.add(set);
    this.#writing ??= this.#clock.timer("keeper.names.write", REFUSED_DELAY_MS, () => {
      void this.flush();
    });
  }
}

/** Encodes the whole set as a change, with pauses for queries. */
async function encodeSet(set: string, { frame, groups }: NameIndex): Promise<JsonParts> {
  const whole: NameSetChange = { ...frame, set, revision: REMEMBERED, put: [], remove: [] };
  const { put: _none, ...rest } = whole;
  const texts: string[] = [];
  for (let from = 0; from < groups.length; from += GROUPS_AT_ONCE) {
    texts.push(...groups.slice(from, from + GROUPS_AT_ONCE).map(textOf));
    await setImmediate();
  }
  return objectParts({ ...formatFields(FORMAT), ...rest }, { put: listParts(texts) });
}

const textOf = onceForEach((group: object) => JSON.stringify(group));
