/** The part "snapshots" as a table. */
import { bytesText } from "../../src/base/text/byte-size.ts";
import { milliseconds, renderTable } from "../table.ts";
import type { SnapshotResult } from "./snapshots.ts";

const TITLES = [
  "volume",
  "snapshot",
  "tar into restic",
  "ratio",
  "pause",
  "a daemon grows",
  "1 % adds",
];

export function renderSnapshots(results: readonly SnapshotResult[]): string {
  const rows = results.map((result) => [
    `${result.megabytes} MB`,
    milliseconds(result.snapshotMs),
    milliseconds(result.plainMs),
    (result.snapshotMs / result.plainMs).toFixed(2),
    milliseconds(result.pauseMs),
    bytesText(result.growthBytes),
    `${(100 * result.addedShare).toFixed(1)} %`,
  ]);
  const title = "Snapshots: a worker's volume; the limits are a ratio of 1.5, 50 MB and 5 %";
  const columns = TITLES.map((each) => ({ title: each }));
  return [title, "", renderTable(columns, rows)].join("\n");
}
