/** The part "updates" as a table: medians, a column for each cluster. */
import { median } from "../stats.ts";
import { milliseconds, renderTable } from "../table.ts";
import type { UpdateRound, UpdatesReport } from "./updates.ts";

const ROWS: readonly (readonly [title: string, time: keyof UpdateRound])[] = [
  ["two tasks replaced", "tookMs"],
  ["  a task's stop, at most", "stopMs"],
  ["  a task's start, at most", "startMs"],
];

export function renderUpdates({ clusters }: UpdatesReport): string {
  const columns = [
    { title: "", align: "left" as const },
    ...clusters.map(({ kind: title }) => ({ title })),
  ];
  const rows = ROWS.map(([title, time]) => [
    title,
    ...clusters.map(({ rounds }) => milliseconds(median(rounds.map((round) => round[time])))),
  ]);
  const count = clusters[0]?.rounds.length ?? 0;
  return [
    `Updates: one task after the other, ${count} times each; medians`,
    "",
    renderTable(columns, rows),
  ].join("\n");
}
