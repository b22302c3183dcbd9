/** Makes the part of a node's description with its volumes and records. Pure. */

import { defined, present } from "../../base/data/defined.ts";
import {
  type CopyRecord,
  type Directory,
  type EncodedRecord,
  type NodeDescription,
} from "../../shared/cluster/objects.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import { encodeRecord } from "../../shared/cluster/volumes/record-format.ts";
import { digestsOf } from "../../shared/cluster/volumes/volume-digests.ts";
import { isEmpty } from "./directory-watch.ts";

/** A description has at most 64 KB. */
const REPORT_BYTES_MAX = 40_000;

export type VolumeNames = Pick<
  NodeDescription,
  | "localVolumes"
  | "otherVolumes"
  | "memoryVolumes"
  | "boundPaths"
  | "filePaths"
  | "emptyVolumes"
  | "filledVolumes"
  | "sharedVolumes"
  | "lookedFor"
>;

export interface VolumeListing {
  readonly names: VolumeNames;
  /** The volumes and paths that a task mounts, has written or waits for. */
  readonly needed: ReadonlySet<string>;
}

export type VolumeReport = VolumeNames & Pick<NodeDescription, "copyRecords" | "bindRecords">;

/** Sorts the names by the looks into their directories. */
export function volumeNamesOf(
  listed: Pick<VolumeNames, "localVolumes" | "memoryVolumes">,
  directories: ReadonlyMap<string, Directory | undefined>,
  awaited: readonly string[],
): VolumeNames {
  const where = (is: (directory: Directory | undefined) => boolean) =>
    [...directories].flatMap(([name, directory]) => (is(directory) ? name : [])).sort();
  const on = (...storages: readonly Directory["storage"][]) =>
    where((directory) => directory !== undefined && storages.includes(directory.storage));
  return {
    ...listed,
    ...present({
      memoryVolumes: [...(listed.memoryVolumes ?? []), ...on("memory").filter(isBoundPath)],
      boundPaths: on("disk", "memory", "shared").filter(isBoundPath),
      filePaths: on("file").filter(isBoundPath),
      emptyVolumes: where(isEmpty),
      filledVolumes: where((directory) => directory?.hasFiles === true),
      sharedVolumes: on("shared"),
    }),
    lookedFor: awaited.filter((name) => directories.get(name)?.storage !== "late"),
  };
}

/**
 * If there is no room, the volumes that no task needs shrink to digests. Then the facts about files give way, because
 * managers take an empty volume without a record for a loss. Then the oldest records go, those of bind mounts first.
 */
export function volumeReportOf(listing: VolumeListing, all: readonly CopyRecord[]): VolumeReport {
  const isBound = ({ volume }: EncodedRecord) => isBoundPath(volume);
  const encoded = all.map(encodeRecord);
  const records = [...encoded.filter(isBound), ...encoded.filter((record) => !isBound(record))];
  const names = fittingNames(listing, records);
  let bytes = bytesOf(names);
  const dropped = records.findLastIndex((record) => (bytes += bytesOf(record)) > REPORT_BYTES_MAX);
  const kept = records.slice(dropped + 1);
  const copyRecords = kept.filter((record) => !isBound(record));
  return { ...names, copyRecords, ...present({ bindRecords: kept.filter(isBound) }) };
}

function fittingNames({ names, needed }: VolumeListing, records: readonly EncodedRecord[]) {
  const fits = (...parts: readonly unknown[]) => bytesOf(parts) <= REPORT_BYTES_MAX;
  if (fits(names, records)) return names;
  const only = (list?: readonly string[]) => list?.filter((name) => needed.has(name));
  const others = (names.localVolumes ?? []).filter((name) => !needed.has(name));
  const { emptyVolumes, filledVolumes, sharedVolumes, ...rest } = names;
  const listed: VolumeNames = {
    ...rest,
    ...defined({ localVolumes: only(names.localVolumes) }),
    ...present({ otherVolumes: digestsOf(others) }),
  };
  const facts = present({
    emptyVolumes: only(emptyVolumes),
    filledVolumes: only(filledVolumes),
    sharedVolumes: only(sharedVolumes),
  });
  if (fits(listed, facts, records)) return { ...listed, ...facts };
  return fits(listed) ? listed : {};
}

function bytesOf(value: unknown): number {
  return JSON.stringify(value).length;
}
