/**
 * The record of the last copy into a volume. It lies beside the volume's files, where no container sees it, and the Engine
 * removes it with the volume.
 */
import { dirname, join } from "node:path";
import { defined } from "../../../base/data/defined.ts";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../../base/disk/files.ts";
import type { Content, Copied } from "./copy-plan.ts";

const FORMAT: FileFormat = { current: 1, since: "0.10.0", migrations: [] };

export interface CopyRecord {
  readonly files: Copied;
  /** The contents that earlier copies have written, the latest last. A snapshot may bring them back. */
  readonly earlier: readonly (readonly [path: string, content: Content])[];
  /** By the service's name, the digest of the files with which its last task has started. */
  readonly services: Readonly<Record<string, string>>;
  /** The volume was empty, and its first copy is not complete yet. */
  readonly isNew: boolean;
  /** The last move that has brought the volume's files here. */
  readonly move?: string;
}

export const EMPTY_RECORD: CopyRecord = {
  files: new Map(),
  earlier: [],
  services: {},
  isNew: false,
};

type Stored = Omit<CopyRecord, "files"> & { readonly files: ReturnType<Copied["entries"]> };

export function readRecord(volumePath: string): CopyRecord | undefined {
  const path = pathOf(volumePath);
  const text = readIfPresent(path);
  if (text === undefined) return undefined;
  const { files, earlier, services, isNew, move } = readFormatted(path, text, FORMAT) as Stored;
  return { files: new Map(files), earlier, services, isNew, ...defined({ move }) };
}

export async function writeRecord(volumePath: string, record: CopyRecord): Promise<void> {
  const content = { ...formatFields(FORMAT), ...record, files: [...record.files] };
  await replaceFile(pathOf(volumePath), JSON.stringify(content));
}

function pathOf(volumePath: string): string {
  return join(dirname(volumePath), "weft-files.json");
}
