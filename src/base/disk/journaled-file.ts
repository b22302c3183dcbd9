/**
 * A JSON file whose writes cost as much as their changes, however large it is.
 *
 *     PATH           a checkpoint: ordinary JSON, with one part in each line
 *     PATH.journal   one record for each later write
 *
 * Each record has the digest of the record or checkpoint before it. So a journal never applies to another checkpoint,
 * such as the file of a Weft version that knows no journal.
 */
import { createHash } from "node:crypto";
import { readFile, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { JsonParts } from "../data/json-parts.ts";
import { appendToFile, removeFile, replaceFile, syncEntries } from "./files.ts";

const SEPARATOR = ",\n";
/** A journal that would exceed its checkpoint by this many characters is replaced by a new checkpoint. */
const SLACK = 64 * 1_024;
/** So is a journal whose next record has more pieces. A replay passes them as arguments, which must fit on the stack. */
const PIECES_MAX = 10_000;

/** A new part, or a range of the parts before. */
type Piece = string | [from: number, to: number];

interface JournalRecord {
  readonly after: string;
  readonly pieces: readonly Piece[];
}

interface Written {
  readonly parts: JsonParts;
  /** Of the last record, or else of the checkpoint. */
  readonly digest: string;
  /** The characters that may still be appended. */
  readonly room: number;
  /** Differs once a write has failed halfway, or another program has changed or removed one of the files. */
  readonly stamp: string;
}

/** Calls that write must not overlap. Their changes are on the disk when they resolve. */
export class JournaledFile {
  readonly path: string;
  readonly #journal: string;
  #written: Written | undefined;

  constructor(path: string) {
    this.path = path;
    this.#journal = `${path}.journal`;
  }

  /** The text of the last write. Rejects like `readFile`. */
  async read(): Promise<string> {
    const checkpoint = await readFile(this.path, "utf8");
    const journal = await readFile(this.#journal, "utf8").catch(ignoreAbsence);
    return journal === undefined ? checkpoint : replay(checkpoint, journal);
  }

  async write(parts: JsonParts): Promise<void> {
    const before = this.#written;
    if (before === undefined || before.stamp !== (await this.#stamp()))
      return await this.#writeWhole(parts);
    if (areEqual(before.parts, parts)) return;
    const record: JournalRecord = { after: before.digest, pieces: piecesOf(before.parts, parts) };
    const line = JSON.stringify(record);
    if (line.length > before.room || record.pieces.length > PIECES_MAX)
      return await this.#writeWhole(parts);
    await appendToFile(this.#journal, `${line}\n`);
    await this.#remember(parts, line, before.room - line.length);
  }

  /** Writes a checkpoint. */
  async #writeWhole(parts: JsonParts): Promise<void> {
    const text = parts.join(SEPARATOR);
    await replaceFile(this.path, text);
    if (await this.#hasJournal()) {
      await rm(this.#journal, { force: true });
      // The new checkpoint may equal the old one, to which the journal applies.
      await syncEntries(dirname(this.path));
    }
    await this.#remember(parts, text, text.length + SLACK);
  }

  async remove(): Promise<void> {
    for (const path of [this.path, this.#journal]) removeFile(path);
  }

  async #remember(parts: JsonParts, lastText: string, room: number): Promise<void> {
    this.#written = { parts, digest: digestOf(lastText), room, stamp: await this.#stamp() };
  }

  async #hasJournal(): Promise<boolean> {
    return (await stat(this.#journal).catch(ignoreAbsence)) !== undefined;
  }

  async #stamp(): Promise<string> {
    const files = await Promise.all(
      [this.path, this.#journal].map((path) => stat(path).catch(ignoreAbsence)),
    );
    return JSON.stringify(files.map((file) => file && [file.ino, file.size, file.mtimeMs]));
  }
}

function piecesOf(before: JsonParts, parts: JsonParts): readonly Piece[] {
  const places = new Map(before.map((part, place) => [part, place]));
  const pieces: Piece[] = [];
  for (const part of parts) {
    const [last, place] = [pieces.at(-1), places.get(part)];
    if (Array.isArray(last) && before[last[1]] === part) last[1] += 1;
    else pieces.push(place === undefined ? part : [place, place + 1]);
  }
  return pieces;
}

function replay(checkpoint: string, journal: string): string {
  let [parts, last] = [checkpoint.split(SEPARATOR), checkpoint];
  for (const line of journal.split("\n")) {
    const record = recordIn(line);
    if (record?.after !== digestOf(last)) break;
    const ranges = record.pieces.map((piece) =>
      Array.isArray(piece) ? parts.slice(...piece) : piece,
    );
    // `flat` copies each part by itself, which takes seconds for a large cluster's journal.
    [parts, last] = [new Array<string>().concat(...ranges), line];
  }
  return parts.join(SEPARATOR);
}

/** Undefined for the fragment that a power failure can leave at the end. */
function recordIn(line: string): JournalRecord | undefined {
  try {
    return JSON.parse(line) as JournalRecord;
  } catch {
    return undefined;
  }
}

function areEqual(one: JsonParts, other: JsonParts): boolean {
  return one.length === other.length && one.every((part, place) => part === other[place]);
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("base64url");
}

function ignoreAbsence(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  return undefined;
}
