/** The part "costs" as a table. */
import { figure, milliseconds, ratio, renderTable } from "../table.ts";
import type { CostsReport } from "./costs.ts";

export function renderCosts({ line, crashes }: CostsReport): string {
  const columns = [
    { title: "", align: "left" as const },
    { title: "Docker Swarm" },
    { title: "Weft" },
    { title: "Weft's own share" },
    { title: "ratio" },
  ];
  const logs = [
    "service logs, CPU time for a line",
    ...[line.swarm.wholeMs, line.weft.wholeMs, line.weft.ownMs].map(milliseconds),
    ratio(line.weft.wholeMs / line.swarm.wholeMs),
  ];
  const writes = crashes.map(({ services, swarm, weft }) => [
    `written for a crash beside ${services} services`,
    ...[swarm.wholeBytes, weft.wholeBytes, weft.ownBytes].map(kibibytes),
    ratio(weft.wholeBytes / swarm.wholeBytes),
  ]);
  return `Costs of logs and crashes, with the Engine's\n\n${renderTable(columns, [logs, ...writes])}`;
}

function kibibytes(bytes: number): string {
  return `${figure(bytes / 1_024)} KiB`;
}
