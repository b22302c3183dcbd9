/** The part "neighbours" as a table: a row for each number and kind of containers. Pure. */
import { summarize } from "../stats.ts";
import { figure, milliseconds, renderTable } from "../table.ts";
import type { NeighboursReport } from "./neighbours.ts";
import type { Round } from "./worker.ts";

const KINDS = [
  ["idle", "without connections"],
  ["connected", "clients of another service"],
  ["tcp", "TCP clients of the task"],
  ["udp", "UDP clients of the task"],
] as const;
const TITLES = ["CPU, start", "for each", "CPU, stop", "for each", "endpoint out of use"];

export function renderNeighbours({ rounds, sizes }: NeighboursReport): string {
  const columns = [
    { title: "" },
    { title: "containers", align: "left" as const },
    ...TITLES.map((title) => ({ title })),
  ];
  const rows = KINDS.flatMap(([kind, title]) =>
    sizes.map((size) => [figure(size.neighbours), title, ...cellsOf(size[kind], size.neighbours)]),
  );
  const title = `Neighbours: a task starts and stops in the network of a node's containers; medians of ${rounds} rounds`;
  return `${title}\n\n${renderTable(columns, rows)}`;
}

function cellsOf(rounds: readonly Round[], neighbours: number): readonly string[] {
  const medianOf = (time: keyof Round) => summarize(rounds.map((round) => round[time])).median;
  const [start, stop] = [medianOf("startCPUMs"), medianOf("stopCPUMs")];
  return [start, start / neighbours, stop, stop / neighbours, medianOf("outOfUseMs")].map(
    milliseconds,
  );
}
