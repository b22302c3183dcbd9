/** The part "idle" as tables. Pure. */
import { quantile } from "../stats.ts";
import { figure, mebibytes, milliseconds, renderTable } from "../table.ts";
import type { IdleReport } from "./idle.ts";

const MONTH_S = 30 * 24 * 3_600;

export function renderIdle({ restMs, clusters }: IdleReport): string {
  const costs = clusters.flatMap(({ kind, managers }) =>
    managers
      .toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader))
      .map(({ isLeader, all, weft, bytesPerSecond }) => [
        `${kind}, ${isLeader ? "leader" : "follower"}`,
        percent(all.cpuShare),
        weft === undefined ? "" : percent(weft.cpuShare),
        mebibytes(all.proportionalBytes),
        `${figure((bytesPerSecond * MONTH_S) / 1e9)} GB`,
      ]),
  );
  const elections = clusters.map(({ kind, electionsMs }) => [
    kind,
    ...[0, 0.5, 1].map((at) => milliseconds(quantile(electionsMs, at))),
  ]);
  return [
    `Idle: three managers without tasks, with their Engines, for ${restMs / 1_000} s`,
    renderTable(
      columnsOf("", "of a core", "Weft's own share", "memory", "traffic in 30 days"),
      costs,
    ),
    renderTable(columnsOf("a write after the leader's loss", "best", "median", "worst"), elections),
  ].join("\n\n");
}

function columnsOf(first: string, ...others: readonly string[]) {
  return [{ title: first, align: "left" as const }, ...others.map((title) => ({ title }))];
}

function percent(share: number): string {
  return `${(100 * share).toFixed(2)} %`;
}
