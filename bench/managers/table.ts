/** The part "managers" as tables. */
import { restCells } from "../size/table.ts";
import { figure, mebibytes, milliseconds, renderTable, spreadOf } from "../table.ts";
import type { ManagersReport } from "./managers.ts";

/** The table for users: each manager's whole host. */
export function summarizeManagers({ nodes, tasks, footprints }: ManagersReport): string {
  const hosts = renderTable(
    [
      { title: "at rest", align: "left" as const },
      ...["of a core", "memory", "traffic in 30 days", "Weft's peak memory"].map((title) => ({
        title,
      })),
    ],
    footprints
      .toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader))
      .map(({ isLeader, rest, peakBytes }) => {
        const { cpu, memory, traffic } = restCells(rest);
        return [isLeader ? "leader" : "follower", cpu, memory, traffic, mebibytes(peakBytes)];
      }),
  );
  return `Managers: three, with ${figure(nodes)} simulated nodes and ${figure(tasks)} tasks\n\n${hosts}`;
}

export function renderManagers(report: ManagersReport): string {
  const { nodes, tasks, joined, started, assignedMs, heartbeatMs, footprints } = report;
  const programs = renderTable(
    [
      { title: "", align: "left" as const },
      ...["daemon", "CPU at rest", "etcd", "CPU at rest"].map((title) => ({ title })),
    ],
    footprints.map(({ isLeader, daemon, etcd }) => [
      isLeader ? "leader" : "follower",
      ...[mebibytes(daemon.bytes), percent(daemon.cpuShare)],
      ...[mebibytes(etcd.bytes), percent(etcd.cpuShare)],
    ]),
  );
  const times = renderTable(
    [
      { title: "", align: "left" as const },
      ...["time", "±", "managers' CPU time"].map((title) => ({ title })),
    ],
    [
      [`${figure(nodes)} nodes join`, milliseconds(joined.ms), "", milliseconds(joined.cpuMs)],
      [
        `${figure(tasks)} tasks of a new service run`,
        milliseconds(started.ms),
        "",
        milliseconds(started.cpuMs),
      ],
      ["a new task is at its node", milliseconds(assignedMs.median), spreadOf(assignedMs), ""],
      ["a heartbeat is answered", milliseconds(heartbeatMs.median), spreadOf(heartbeatMs), ""],
    ],
  );
  return `${summarizeManagers(report)}\n\n${programs}\n\n${times}`;
}

function percent(share: number): string {
  return `${(100 * share).toFixed(1)} %`;
}
