/** Reads what is intact in a damaged store file. */
import { DatabaseSync } from "node:sqlite";
import { isLaterKind, type StoredObject } from "./driver.ts";
import { tableOf } from "./object-tables.ts";
import { parsedObject, secretIn } from "./sqlite-driver.ts";
import { isDamage } from "./sqlite-errors.ts";
import { KINDS, type Kind } from "./store.ts";
import type { ValueCodec } from "./value-codec.ts";

export interface Salvage {
  readonly revision: number;
  readonly objects: readonly StoredObject[];
  readonly secrets: ReadonlyMap<string, string>;
  /** Objects whose rows exist but cannot be read, as "service abc". */
  readonly damaged: readonly string[];
  /** Whether some pages cannot be read. The file does not tell which objects they had. */
  readonly hasLostPages: boolean;
}

/** The characters of an ID. A range of IDs with a damaged page is read in smaller ranges. */
const ID_CHARACTERS = "0123456789abcdefghijklmnopqrstuvwxyz".split("");
/** With two levels, a damaged page costs its own objects and at most a few others. */
const DEPTH_MAX = 2;
const LAST_ID = "\u{10ffff}";

type Row = Readonly<Record<string, unknown>>;
interface IDRange {
  readonly from: string;
  readonly to: string;
}

/** Undefined if the file is not a SQLite database. */
export function salvage(path: string, codec?: ValueCodec): Salvage | undefined {
  const database = new DatabaseSync(path, { timeout: 0 });
  const lost = { pages: false };
  const read = (sql: string, ...values: string[]): readonly Row[] => {
    const rows: Row[] = [];
    try {
      for (const row of database.prepare(sql).iterate(...values)) rows.push(row);
    } catch (error) {
      if (!isDamage(error)) throw error;
      lost.pages = true;
    }
    return rows;
  };
  try {
    database.exec("PRAGMA locking_mode = EXCLUSIVE");
    const tables = read("SELECT name FROM sqlite_master").map(({ name }) => name);
    if (tables.length === 0) return undefined;
    const kinds = KINDS.filter((kind) => !isLaterKind(kind) || tables.includes(tableOf(kind)));
    const rows = kinds.flatMap((kind) => readKind(read, lost, kind));
    const objects = rows.map((row) => parsedObject(row, codec));
    const revisions = read("SELECT value FROM meta WHERE name = 'revision'");
    return {
      revision: Number(revisions[0]?.["value"] ?? 0),
      objects: objects.filter((object) => object !== undefined),
      secrets: new Map(
        read("SELECT name, value FROM secrets").flatMap((row) => readableSecret(row, codec)),
      ),
      damaged: rows
        .filter((_, at) => objects[at] === undefined)
        .map((row) => `${String(row["kind"])} ${String(row["id"])}`),
      hasLostPages: lost.pages,
    };
  } finally {
    database.close();
  }
}

function readableSecret(row: Row, codec: ValueCodec | undefined): [name: string, value: string][] {
  try {
    return [secretIn(row, codec)];
  } catch {
    return [];
  }
}

function readKind(
  read: (sql: string, ...values: string[]) => readonly Row[],
  lost: { pages: boolean },
  kind: Kind,
): readonly Row[] {
  const sql = `SELECT kind, id, json FROM ${tableOf(kind)} WHERE kind = ? AND id >= ? AND id < ? ORDER BY id`;
  const readRange = ({ from, to }: IDRange, prefix: string, depth: number): readonly Row[] => {
    const before = lost.pages;
    lost.pages = false;
    const rows = read(sql, kind, from, to);
    const isWhole = !lost.pages;
    lost.pages ||= before;
    if (isWhole) return rows;
    if (depth < DEPTH_MAX) {
      return partsOf({ from, to }, prefix).flatMap(({ part, range }) =>
        readRange(range, part, depth + 1),
      );
    }
    // Reads from both ends up to the damaged page.
    return [...rows, ...read(`${sql} DESC`, kind, from, to)];
  };
  const found = readRange({ from: "", to: LAST_ID }, "", 0);
  return [...new Map(found.map((row) => [row["id"], row])).values()];
}

/** Splits the range before each character that can follow the prefix. */
function partsOf({ from, to }: IDRange, prefix: string) {
  const parts = [prefix, ...ID_CHARACTERS.map((character) => prefix + character)];
  return parts.map((part, at) => ({
    part,
    range: { from: at === 0 ? from : part, to: parts[at + 1] ?? to },
  }));
}
