/** One copy of the store a day. The newest three are kept, for `weft repair`. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";
import { syncEntries } from "../../base/disk/files.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { hasPlainValues } from "./plain-values.ts";
import { storeFile } from "./sqlite-driver.ts";
import { openStoreFile } from "./sqlite-file.ts";
import type { Store } from "./store.ts";
import { isLockedWith, type StoreKeys } from "./store-keys.ts";

const COPIES_MAX = 3;
const PERIOD_MS = 24 * 60 * 60_000;
/** How often the age of the newest copy is checked. */
const CHECK_MS = 60 * 60_000;
/** The first check waits, so that a start is not slowed down. */
const FIRST_CHECK_MS = 60_000;
/** A copy that is being written. */
const UNFINISHED = "unfinished";

/** Removes a store, but not its copies. They may be all that is left of the cluster. */
export function removeAllButCopies(directory: string): void {
  const copies = copiesDirectory(directory);
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (path !== copies) rmSync(path, { recursive: true, force: true });
  }
}

/** Directories of copies, the newest first. `directory` is the store's. */
export function copiesIn(directory: string): readonly string[] {
  const copies = copiesDirectory(directory);
  if (!existsSync(copies)) return [];
  const names = readdirSync(copies).filter((name) => !Number.isNaN(timeOf(name)));
  return names.sort((a, b) => timeOf(b) - timeOf(a)).map((name) => join(copies, name));
}

function copiesDirectory(directory: string): string {
  return join(directory, "copies");
}

/** Milliseconds since the epoch; NaN for the name of another file. */
function timeOf(name: string): number {
  return /^\d{4}-/.test(name) ? Date.parse(name) : Number.NaN;
}

export class AutomaticCopies implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #directory: string;
  readonly #work = new Serial();
  #timer: Timer | undefined;
  #unsubscribe = () => {};

  constructor(
    components: { readonly store: Store; readonly clock: Clock; readonly log: Logger },
    directory: string,
  ) {
    this.#store = components.store;
    this.#clock = components.clock;
    this.#log = components.log;
    this.#directory = directory;
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      const removesSecret = changes.some(
        ({ kind, action }) => kind === "secret" && action === "remove",
      );
      if (removesSecret) this.#do("remove secrets from copies", () => this.#removeSecrets());
    });
    this.#checkAfter(FIRST_CHECK_MS);
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    this.#timer?.cancel();
    await this.#work.idle();
    this.#timer?.cancel();
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#clock.timer("store copies", delayMs, () => {
      this.#checkAfter(CHECK_MS);
      this.#do("copy the store", () => this.#copyIfDue());
    });
  }

  #do(what: string, work: () => Promise<void>): void {
    this.#work.run(work).catch((error: unknown) => {
      this.#log.error(`cannot ${what}`, { directory: this.#directory, error });
    });
  }

  async #copyIfDue(): Promise<void> {
    const [newest = ""] = copiesIn(this.#directory);
    const age = Math.abs(this.#clock.now() - timeOf(basename(newest)));
    if (age < PERIOD_MS) return;
    const unfinished = join(copiesDirectory(this.#directory), UNFINISHED);
    await rm(unfinished, { recursive: true, force: true });
    await this.#store.copyTo(unfinished);
    const name = new Date(this.#clock.now()).toISOString();
    await rename(unfinished, join(copiesDirectory(this.#directory), name));
    await syncEntries(copiesDirectory(this.#directory));
    const copies = copiesIn(this.#directory);
    // A copy with a later date is from a time when the clock was ahead. A repair would take it for the newest.
    const at = copies.findIndex((copy) => basename(copy) === name);
    for (const old of copies.toSpliced(at, COPIES_MAX)) {
      await rm(old, { recursive: true, force: true });
    }
    await this.#removeSecrets();
  }

  /** With autolock, a new copy replaces those that can be read without the present unlock key. */
  followKeys(keys: StoreKeys): void {
    if (!keys.isLocking) return;
    const { unlockKey } = keys.shared;
    this.#do("encrypt copies", async () => {
      const unfinished = join(copiesDirectory(this.#directory), UNFINISHED);
      await rm(unfinished, { recursive: true, force: true });
      const copies = copiesIn(this.#directory);
      for (const copy of copies) {
        if (isLockedWith(copy, unlockKey) && !(await hasPlainValues(copy))) continue;
        await rm(copy, { recursive: true, force: true });
        await syncEntries(copiesDirectory(this.#directory));
      }
      if (copiesIn(this.#directory).length < copies.length) await this.#copyIfDue();
    });
  }

  /** Removes a deleted secret from all copies. */
  async #removeSecrets(): Promise<void> {
    const present = new Set(
      this.#store
        .view()
        .list("secret")
        .map(({ id }) => id as string),
    );
    for (const copy of copiesIn(this.#directory)) {
      const database = openStoreFile(storeFile(copy));
      try {
        const rows = database.prepare("SELECT id FROM objects WHERE kind = 'secret'").all();
        const remove = database.prepare("DELETE FROM objects WHERE kind = 'secret' AND id = ?");
        for (const { id } of rows) if (!present.has(String(id))) remove.run(String(id));
        database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
      } finally {
        database.close();
      }
    }
  }
}
