/** The file with a host's records of its copies. Like the volumes, it outlives the node's membership. */

import * as v from "valibot";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../base/disk/files.ts";
import type { CopyRecord } from "../../shared/cluster/objects.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import { encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import { decodeCopyRecords } from "../../shared/protocol/wire/objects.ts";

const FORMAT: FileFormat = { current: 1, since: "0.7.0", migrations: [] };

export interface CopyFile {
  readonly records: readonly CopyRecord[];
  /** The volumes that have only the files of an image, each with the state of its directory at that time. */
  readonly fromImages: ReadonlyMap<string, string>;
}

const pairs = v.optional(v.array(v.tuple([v.string(), v.string()])), []);

export function readCopyFile(path: string): CopyFile | undefined {
  const text = readIfPresent(path);
  if (text === undefined) return undefined;
  const { copies, binds = [], fromImages } = readFormatted(path, text, FORMAT);
  return {
    records: [...decodeCopyRecords(binds), ...decodeCopyRecords(copies)],
    fromImages: new Map(v.parse(pairs, fromImages)),
  };
}

export function writeCopyFile(path: string, { records, fromImages }: CopyFile): Promise<void> {
  const { copies = [], binds } = Object.groupBy(records.map(encodeRecord), ({ volume }) =>
    isBoundPath(volume) ? "binds" : "copies",
  );
  const content = { ...formatFields(FORMAT), copies, binds, fromImages: [...fromImages] };
  return replaceFile(path, JSON.stringify(content));
}
