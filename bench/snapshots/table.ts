/** The part "snapshots" as a table. */
import { bytesText } from "../../src/base/text/byte-size.ts";
import { milliseconds, renderTable } from "../table.ts";
import type { SnapshotResult } from "./snapshots.ts";

const TITLES = [
  "volume",
  "snapshot",
  "tar into restic",
  "ratio",
  "of CPU time",
  "pause",
  "a daemon grows",
  "1 % adds",
];

export function renderSnapshots(results: readonly SnapshotResult[]): string {
  const rows = results.map((result) => [
    `${result.megabytes} MB`,
    milliseconds(result.snapshot.wallMs),
    milliseconds(result.plain.wallMs),
    (result.snapshot.wallMs / result.plain.wallMs).toFixed(2),
    (result.snapshot.cpuMs / result.plain.cpuMs).toFixed(2),
    milliseconds(result.pauseMs),
    bytesText(result.growthBytes),
    `${(100 * result.addedShare).toFixed(1)} %`,
  ]);
  const title = "Snapshots: a worker's volume of random files, into a directory of the manager";
  const columns = TITLES.map((each) => ({ title: each }));
  return [title, "", renderTable(columns, rows)].join("\n");
}
