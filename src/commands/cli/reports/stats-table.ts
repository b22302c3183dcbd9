/** Formats the daemon's answer for `weft stats`. Pure. */
import { bytesText } from "../../../base/text/byte-size.ts";
import type { StatsAnswer, Usage } from "../../../daemon/api/weft/reports/stats-answer.ts";
import { align } from "./mesh-table.ts";

export const GROUPINGS = ["service", "task", "node"] as const;
export type Grouping = (typeof GROUPINGS)[number];

const byName = new Intl.Collator("en", { numeric: true }).compare;

/** The table, and a line for each node whose tasks are missing from its figures. */
export function describeStats(answer: StatsAnswer, by: Grouping): string[] {
  const [head = [], ...rows] = TABLES[by](answer);
  rows.sort(([a = ""], [b = ""]) => byName(a, b));
  const used = new Set(answer.Tasks.map(({ NodeID }) => NodeID));
  const problems = answer.Nodes.filter(
    ({ ID, Problem }) => Problem && (by === "node" || used.has(ID)),
  )
    .map(({ Hostname, Problem }) => `node ${Hostname} is not measured: ${Problem}`)
    .sort(byName);
  return [...align([head, ...rows]), ...(problems.length > 0 ? ["", ...problems] : [])];
}

const TABLES: Readonly<Record<Grouping, (answer: StatsAnswer) => string[][]>> = {
  service: ({ Services }) => [
    ["SERVICE", "TASKS", "CPU", "MEMORY", "RESTARTS"],
    ...Services.map((row) => [
      row.Name,
      `${row.Tasks}`,
      cpuOf(row),
      memoryOf(row),
      `${row.Restarts}`,
    ]),
  ],
  task: ({ Tasks, Nodes }) => {
    const hostnames = new Map(Nodes.map(({ ID, Hostname }) => [ID, Hostname]));
    return [
      ["TASK", "NODE", "CPU", "MEMORY / LIMIT", "RESTARTS"],
      ...Tasks.map((row) => [
        ...[row.Name, hostnames.get(row.NodeID) ?? row.NodeID],
        ...[cpuOf(row), memoryOf(row, row.MemoryLimitBytes), `${row.Restarts}`],
      ]),
    ];
  },
  node: ({ Nodes }) => [
    ["NODE", "TASKS", "CPU / TOTAL", "MEMORY / TOTAL", "RESTARTS"],
    ...Nodes.map((row) => [
      ...[row.Hostname, `${row.Tasks}`, `${cpuOf(row)} / ${Math.round(100 * row.CPUs)}%`],
      ...[memoryOf(row, row.MemoryTotalBytes), `${row.Restarts}`],
    ]),
  ],
};

function cpuOf({ CPUPercent }: Usage): string {
  return CPUPercent === undefined ? "-" : `${CPUPercent.toFixed(1)}%`;
}

function memoryOf({ MemoryBytes }: Usage, maxBytes?: number): string {
  const used = MemoryBytes === undefined ? "-" : sizeOf(MemoryBytes);
  return maxBytes === undefined ? used : `${used} / ${sizeOf(maxBytes)}`;
}

function sizeOf(bytes: number): string {
  return bytesText(bytes, "");
}
