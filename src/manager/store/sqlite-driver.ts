/**
 * The driver for one manager, with node:sqlite in WAL mode and synchronous FULL. A commit that has returned survives a
 * crash of the process and the machine. The file is locked, so there is no other writer.
 */

import { join } from "node:path";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";
import { batchesOf } from "./batches.ts";
import { RevisionConflict, type StoredObject, type StoredState } from "./driver.ts";
import { migratedObject } from "./object-migrations.ts";
import { ObjectTables, type Row } from "./object-tables.ts";
import { isDamage, openError, StoreDamagedError, writeError } from "./sqlite-errors.ts";
import { markEncrypted, openStoreFile } from "./sqlite-file.ts";
import type { Revision, StoreEvent } from "./store.ts";
import type { StoreSuccessor } from "./store-copy.ts";
import { PLAIN_VALUES, type ValueCodec } from "./value-codec.ts";

/** Damaged objects that an error names. It counts the others. */
const NAMED_MAX = 5;
/** The weight of the values that are encrypted again in one transaction. The event loop is free after each. */
const RESEALED_AT_ONCE = 200;

export interface SqliteDriverInit {
  /** Encrypts the values. Without it they are stored in plain text. */
  readonly codec?: ValueCodec | undefined;
}

export function storeFile(directory: string): string {
  return join(directory, "cluster.sqlite");
}

export class SqliteDriver implements StoreSuccessor {
  readonly #database: DatabaseSync;
  readonly #statements: ReturnType<typeof prepareAll>;
  readonly #objects: ObjectTables;
  readonly #path: string;
  readonly #codec: ValueCodec;
  #isMarked = false;
  #revision: Revision;
  #open = true;

  /** Opens or creates the store in `directory`, which only the owner can read. */
  constructor(directory: string, init: SqliteDriverInit = {}) {
    this.#path = storeFile(directory);
    this.#codec = init.codec ?? PLAIN_VALUES;
    this.#database = openStoreFile(this.#path);
    try {
      this.#statements = prepareAll(this.#database);
      this.#objects = new ObjectTables(this.#database);
      this.#revision = Number(this.#statements.meta.get("revision")?.["value"]);
    } catch (error) {
      this.#database.close();
      throw openError(this.#path, error);
    }
  }

  /** Throws StoreDamagedError with the names of the objects that cannot be read. */
  async load(): Promise<StoredState> {
    const objects: StoredObject[] = [];
    const damaged: string[] = [];
    this.#read(() => {
      for (const row of this.#objects.all()) {
        const object = parsedObject(row, this.#codec);
        if (object === undefined) damaged.push(`${String(row["kind"])} ${String(row["id"])}`);
        else objects.push(object);
      }
    });
    if (damaged.length > 0) {
      const more = damaged.length > NAMED_MAX ? ` and ${damaged.length - NAMED_MAX} more` : "";
      const named = damaged.slice(0, NAMED_MAX).join(", ");
      throw new StoreDamagedError(this.#path, `${named}${more} cannot be read`);
    }
    return { revision: this.#revision, objects };
  }

  async commit(transactions: readonly StoreEvent[], base: Revision): Promise<void> {
    if (base !== this.#revision) throw new RevisionConflict();
    const last = transactions.at(-1);
    if (last === undefined) return;
    this.#ensureTables(transactions.flatMap(({ changes }) => changes));
    this.#durably(() => {
      for (const event of transactions) this.#append(event);
      this.#statements.setRevision.run(last.revision);
    });
    this.#revision = last.revision;
    if (transactions.some(removesSecret)) this.#emptyWriteAheadLog();
  }

  async readSecrets(): Promise<ReadonlyMap<string, string>> {
    const rows = this.#read(() => this.#statements.secrets.all());
    return new Map(rows.map((row) => secretIn(row, this.#codec)));
  }

  async writeSecret(name: string, value: string): Promise<void> {
    this.#durably(() => {
      this.#statements.setSecret.run(name, this.#sealed(value, `secrets/${name}`));
    });
  }

  async copy(objects: readonly StoredObject[], removed: readonly StoredObject[]): Promise<void> {
    this.#ensureTables(objects);
    for (const batch of batchesOf(objects)) {
      this.#durably(() => {
        for (const stored of batch) this.#put(stored);
      });
      await setImmediate();
    }
    if (removed.length === 0) return;
    this.#durably(() => {
      for (const { kind, object } of removed) this.#objects.remove(kind, object.id);
    });
  }

  async begin(revision: Revision, secrets: ReadonlyMap<string, string>): Promise<void> {
    this.#durably(() => {
      for (const [name, value] of secrets) {
        this.#statements.setSecret.run(name, this.#sealed(value, `secrets/${name}`));
      }
      this.#statements.setRevision.run(revision);
    });
    this.#revision = revision;
  }

  async reseal(): Promise<void> {
    const isOld = (text: unknown) => !this.#codec.isCurrent(String(text));
    const rows = batchesOf(this.#oldRows(), ({ json }) => json, RESEALED_AT_ONCE);
    // Only the names are kept, because the values of a large store do not fit into memory twice.
    const namesOf = (batch: readonly Row[]) => batch.map(({ kind, id }) => ({ kind, id }));
    for (const batch of this.#read(() => Array.from(rows, namesOf))) {
      this.#durably(() => {
        for (const { kind, id } of batch) {
          // The object may have been changed or removed meanwhile.
          const row = this.#objects.get(String(kind), String(id));
          const stored = row === undefined ? undefined : parsedObject(row, this.#codec);
          if (stored !== undefined) this.#put(stored);
        }
      });
      await setImmediate();
    }
    const secrets = this.#read(() => this.#statements.secrets.all());
    this.#durably(() => {
      for (const row of secrets.filter(({ value }) => isOld(value))) {
        const [name, value] = secretIn(row, this.#codec);
        this.#statements.setSecret.run(name, this.#sealed(value, `secrets/${name}`));
      }
      this.#isMarked = !this.#codec.isCurrent("");
      markEncrypted(this.#database, this.#isMarked);
    });
    this.#emptyWriteAheadLog();
  }

  /** `secure_delete` is not enough: SQLite leaves copies in a page when it moves rows to another one. */
  async dropFreePages(): Promise<void> {
    try {
      this.#database.exec("VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
    } catch (error) {
      throw writeError(this.#path, error);
    }
  }

  async close(): Promise<void> {
    if (!this.#open) return;
    this.#open = false;
    this.#database.close();
  }

  /** The objects that are not encrypted with the current key. */
  *#oldRows(): Generator<Row> {
    for (const row of this.#objects.all())
      if (!this.#codec.isCurrent(String(row["json"]))) yield row;
  }

  #append(event: StoreEvent): void {
    for (const change of event.changes) {
      if (change.action === "remove") this.#objects.remove(change.kind, change.object.id);
      else this.#put(change);
    }
  }

  #put(stored: StoredObject): void {
    const { kind, object } = stored;
    const text = this.#sealed(JSON.stringify(object), `${kind}/${object.id}`);
    this.#objects.put(kind, object.id, text);
  }

  #ensureTables(objects: readonly StoredObject[]): void {
    try {
      this.#objects.ensure(objects.map(({ kind }) => kind));
    } catch (error) {
      throw writeError(this.#path, error);
    }
  }

  /**
   * Encrypts a value. The first encrypted value marks the file, because earlier versions would report encrypted values
   * as damaged and must not open it.
   */
  #sealed(text: string, name: string): string {
    if (!this.#isMarked && !this.#codec.isCurrent("")) {
      markEncrypted(this.#database, true);
      this.#isMarked = true;
    }
    return this.#codec.seal(text, name);
  }

  #read<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw isDamage(error) ? openError(this.#path, error) : error;
    }
  }

  #durably(write: () => void): void {
    try {
      this.#database.exec("BEGIN");
      write();
      this.#database.exec("COMMIT");
    } catch (error) {
      if (this.#database.isTransaction) this.#database.exec("ROLLBACK");
      throw writeError(this.#path, error);
    }
  }

  /** The write-ahead log still has the removed secret's pages. In the file itself SQLite overwrites them. */
  #emptyWriteAheadLog(): void {
    try {
      this.#database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    } catch {
      // On a full disk the next checkpoint does it. The commit is durable in any case.
    }
  }
}

/** Undefined for a damaged row. */
export function parsedObject(
  row: Readonly<Record<string, unknown>>,
  codec: ValueCodec = PLAIN_VALUES,
): StoredObject | undefined {
  try {
    const name = `${String(row["kind"])}/${String(row["id"])}`;
    const object: unknown = JSON.parse(codec.open(String(row["json"]), name));
    const isObject = object !== null && typeof object === "object" && "id" in object;
    if (!isObject || object.id !== row["id"]) return undefined;
    return migratedObject(row["kind"], object);
  } catch {
    return undefined;
  }
}

export function secretIn(
  { name, value }: Readonly<Record<string, unknown>>,
  codec: ValueCodec = PLAIN_VALUES,
): [name: string, value: string] {
  return [String(name), codec.open(String(value), `secrets/${String(name)}`)];
}

function removesSecret({ changes }: StoreEvent): boolean {
  return changes.some(({ kind, action }) => kind === "secret" && action !== "create");
}

function prepareAll(database: DatabaseSync) {
  const prepare = (sql: string): StatementSync => database.prepare(sql);
  return {
    meta: prepare("SELECT value FROM meta WHERE name = ?"),
    setRevision: prepare("UPDATE meta SET value = ? WHERE name = 'revision'"),
    secrets: prepare("SELECT name, value FROM secrets"),
    setSecret: prepare("INSERT OR REPLACE INTO secrets VALUES (?, ?)"),
  };
}
