/** The part "wear" as a table: each gauge's median in each third of the run. */
import { median } from "../stats.ts";
import { renderTable } from "../table.ts";
import type { Gauge } from "./gauges.ts";
import type { WearReport } from "./wear.ts";

/** Sizes vary by this share without a leak. Counts must not rise at all. */
const NOISE = { bytes: 0.01, count: 0 };

export function renderWear({ starts, rounds }: WearReport): string {
  const columns = [
    { title: "gauge", align: "left" as const },
    ...["first third", "second", "last", "grows"].map((title) => ({ title })),
  ];
  const rows = [...Map.groupBy(rounds.flat(), ({ name }) => name).values()].map(rowOf);
  const title = `Wear: ${starts} starts of tasks on the manager n1 and the worker n2; medians`;
  return [title, "", renderTable(columns, rows)].join("\n");
}

function rowOf(readings: readonly Gauge[]): readonly string[] {
  const { name, unit } = readings[0] as Gauge;
  const values = readings.map(({ value }) => value);
  const size = values.length / 3;
  const third = (index: number) => median(values.slice(index * size, (index + 1) * size));
  const shown = (value: number) =>
    unit === "bytes" ? `${Math.round(value / 1_024)} KiB` : `${value}`;
  const grows = third(2) > third(1) * (1 + NOISE[unit]);
  return [name, ...[0, 1, 2].map(third).map(shown), grows ? "YES" : "no"];
}
