/**
 * The record of the last copy into a volume. It lies beside the volume's files, where no container sees it, and the Engine
 * removes it with the volume.
 */
import { dirname, join } from "node:path";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../../base/disk/files.ts";
import type { Copied } from "./copy-plan.ts";

const FORMAT: FileFormat = { current: 1, since: "0.10.0", migrations: [] };

export interface CopyRecord {
  readonly files: Copied;
  /** By the service's name, the digest of the files with which its last task has started. */
  readonly services: Readonly<Record<string, string>>;
  /** The volume was empty, and its first copy is not complete yet. */
  readonly isNew: boolean;
}

type Stored = Omit<CopyRecord, "files"> & { readonly files: ReturnType<Copied["entries"]> };

export function readRecord(volumePath: string): CopyRecord | undefined {
  const path = pathOf(volumePath);
  const text = readIfPresent(path);
  if (text === undefined) return undefined;
  const { files, services, isNew } = readFormatted(path, text, FORMAT) as Stored;
  return { files: new Map(files), services, isNew };
}

export async function writeRecord(volumePath: string, record: CopyRecord): Promise<void> {
  const content = { ...formatFields(FORMAT), ...record, files: [...record.files] };
  await replaceFile(pathOf(volumePath), JSON.stringify(content));
}

function pathOf(volumePath: string): string {
  return join(dirname(volumePath), "weft-files.json");
}
