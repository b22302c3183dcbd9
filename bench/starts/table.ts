/** The part "starts" as a table. Pure. */
import { figure, ratio, renderTable } from "../table.ts";
import { type StartsReport, TASK_KINDS, type TaskKind } from "./starts.ts";

const TITLES: Readonly<Record<TaskKind, string>> = {
  port: "a published port",
  overlay: "a port and an overlay network",
};

export function renderStarts({ starts, engines }: StartsReport): string {
  const columns = [
    { title: "Engine", align: "left" as const },
    { title: "a task with", align: "left" as const },
    ...["Docker Swarm", "Weft", "ratio", "Weft's own share"].map((title) => ({ title })),
  ];
  const rows = engines.flatMap(({ version, costs }) =>
    TASK_KINDS.map((kind) => {
      const { swarm, weft } = costs[kind];
      return [
        version,
        TITLES[kind],
        figure(swarm.wholeMs),
        figure(weft.wholeMs),
        ratio(weft.wholeMs / swarm.wholeMs),
        figure(weft.ownMs),
      ];
    }),
  );
  return [
    `Starts: CPU time of the whole host for one task in ms, mean of ${starts}`,
    "",
    renderTable(columns, rows),
  ].join("\n");
}
