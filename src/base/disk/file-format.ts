/**
 * Versions of the JSON files that Weft keeps. A file carries the number of its format, and the oldest Weft version that reads
 * it. A file without a number has format 1. docs/internals/hacking.md lists the formats.
 */

import { copyFileSync, existsSync } from "node:fs";
import { SystemError } from "../errors.ts";
import { VERSION } from "../version.ts";
import { syncWritten } from "./files.ts";

type Content = Readonly<Record<string, unknown>>;

export interface FileFormat {
  /** Raise it only when an older program would misread the file. A new field that it can ignore keeps the number. */
  readonly current: number;
  /** The first Weft version that reads `current`. */
  readonly since: string;
  /** The first one turns format 1 into format 2, the second one 2 into 3. */
  readonly migrations: readonly ((content: Content) => Content)[];
}

/** The file was written by a later Weft version, in a format that this one would misread. */
export class NewerFormatError extends SystemError {
  constructor(
    path: string,
    { format, needs }: { readonly format: number; readonly needs: string },
  ) {
    super(
      `${path} has format ${format}, which this Weft (${VERSION}) does not read: install ${needs === "" ? "the version that wrote it" : `Weft ${needs} or newer`}`,
    );
  }
}

/** The first fields of each file that is written. */
export function formatFields({ current, since }: FileFormat) {
  return { format: current, needs: since };
}

/**
 * The text of a JSON file as an object in the current format. Copies a file of an older format to `PATH.format-N` first. Throws
 * NewerFormatError, or SyntaxError for a text that is not a JSON object.
 */
export function readFormatted(path: string, text: string, format: FileFormat): Content {
  const value = jsonIn(text);
  if (value === null || typeof value !== "object" || Array.isArray(value))
    throw new SyntaxError(`${path} is not a JSON object`);
  const content = value as Content;
  const found = formatOf(content);
  if (found > format.current) {
    const { needs } = content;
    throw new NewerFormatError(path, {
      format: found,
      needs: typeof needs === "string" ? needs : "",
    });
  }
  if (found === format.current) return content;
  keepCopy(path, found);
  return format.migrations
    .slice(found - 1, format.current - 1)
    .reduce((each, migrate) => migrate(each), content);
}

/** Keeps the file as it is before a migration from this format. */
export function keepCopy(path: string, format: number): void {
  const copy = `${path}.format-${format}`;
  if (!existsSync(path) || existsSync(copy)) return;
  copyFileSync(path, copy);
  syncWritten(copy);
}

/** Undefined for a text that is not JSON. The parser's own message would quote the file, which may hold keys. */
function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function formatOf({ format }: Content): number {
  return Number.isSafeInteger(format) && Number(format) > 0 ? Number(format) : 1;
}
