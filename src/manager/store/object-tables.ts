/**
 * The tables with a store's objects. Objects of later kinds have a table of their own.
 * It is made for the first such object, because a store has to open on a full disk too.
 */
import type { DatabaseSync } from "node:sqlite";
import { isLaterKind } from "./driver.ts";

const LATER = "later_objects";

export type Row = Readonly<Record<string, unknown>>;

/** The table for objects of a kind. */
export function tableOf(kind: string): string {
  return isLaterKind(kind) ? LATER : "objects";
}

export class ObjectTables {
  readonly #database: DatabaseSync;
  readonly #first: Statements;
  /** Undefined while the table is missing. */
  #later: Statements | undefined;

  constructor(database: DatabaseSync) {
    this.#database = database;
    this.#first = prepared(database, "objects");
    const found = database.prepare("SELECT name FROM sqlite_master WHERE name = ?").get(LATER);
    if (found !== undefined) this.#later = prepared(database, LATER);
  }

  /** Makes the tables for objects of these kinds. A transaction that fails would remove them again. */
  ensure(kinds: readonly string[]): void {
    if (this.#later !== undefined || !kinds.some(isLaterKind)) return;
    this.#database.exec(`CREATE TABLE IF NOT EXISTS ${LATER} (
      kind TEXT NOT NULL, id TEXT NOT NULL, json TEXT NOT NULL, PRIMARY KEY (kind, id)) WITHOUT ROWID`);
    this.#later = prepared(this.#database, LATER);
  }

  /** Reads one row at a time, so that a large store is not in memory twice. */
  *all(): Generator<Row> {
    yield* this.#first.all.iterate();
    yield* this.#later?.all.iterate() ?? [];
  }

  /** The number of objects by kind. */
  counts(): Readonly<Record<string, number>> {
    const rows = [...this.#first.counts.all(), ...(this.#later?.counts.all() ?? [])];
    return Object.fromEntries(rows.map(({ kind, count }) => [String(kind), Number(count)]));
  }

  get(kind: string, id: string): Row | undefined {
    return this.#of(kind)?.get.get(kind, id);
  }

  put(kind: string, id: string, json: string): void {
    this.#of(kind)?.put.run(kind, id, json);
  }

  remove(kind: string, id: string): void {
    this.#of(kind)?.remove.run(kind, id);
  }

  #of(kind: string): Statements | undefined {
    return isLaterKind(kind) ? this.#later : this.#first;
  }
}

type Statements = ReturnType<typeof prepared>;

function prepared(database: DatabaseSync, table: string) {
  return {
    all: database.prepare(`SELECT kind, id, json FROM ${table}`),
    get: database.prepare(`SELECT kind, id, json FROM ${table} WHERE kind = ? AND id = ?`),
    counts: database.prepare(`SELECT kind, count(*) AS count FROM ${table} GROUP BY kind`),
    put: database.prepare(`INSERT OR REPLACE INTO ${table} VALUES (?, ?, ?)`),
    remove: database.prepare(`DELETE FROM ${table} WHERE kind = ? AND id = ?`),
  };
}
