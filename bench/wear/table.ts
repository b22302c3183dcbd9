/** The part "wear" as a table: each gauge's median in each third of the run. */
import { median } from "../stats.ts";
import { renderTable } from "../table.ts";
import type { Gauge } from "./gauges.ts";
import type { WearReport } from "./wear.ts";

/** The highest median of the last third that is no growth, from the readings of the second third. */
const LIMITS: Readonly<Record<Gauge["unit"], (second: readonly number[]) => number>> = {
  bytes: (second) => median(second) * 1.01,
  // Some files, sockets and objects exist for a while after their task.
  count: (second) => Math.max(...second),
};

const GROWS = "YES";

export function renderWear({ starts, rounds }: WearReport): string {
  const columns = [
    { title: "gauge", align: "left" as const },
    ...["first third", "second", "last", "grows"].map((title) => ({ title })),
  ];
  const title = `Wear: ${starts} starts of tasks on the manager n1 and the worker n2; medians`;
  return [title, "", renderTable(columns, rowsOf(rounds))].join("\n");
}

export function growingGauges({ rounds }: WearReport): readonly string[] {
  return rowsOf(rounds).flatMap((row) => (row.at(-1) === GROWS ? row.slice(0, 1) : []));
}

function rowsOf(rounds: WearReport["rounds"]): readonly (readonly string[])[] {
  return [...Map.groupBy(rounds.flat(), ({ name }) => name).values()].map(rowOf);
}

function rowOf(readings: readonly Gauge[]): readonly string[] {
  const { name, unit } = readings[0] as Gauge;
  const values = readings.map(({ value }) => value);
  const size = values.length / 3;
  const third = (index: number) => values.slice(index * size, (index + 1) * size);
  const shown = (value: number) =>
    unit === "bytes" ? `${Math.round(value / 1_024)} KiB` : `${value}`;
  const grows = median(third(2)) > LIMITS[unit](third(1));
  return [name, ...[0, 1, 2].map((index) => shown(median(third(index)))), grows ? GROWS : "no"];
}
