/** The part "size" as a table. Pure. */
import { figure, mebibytes, milliseconds, renderTable } from "../table.ts";
import type { Requests } from "./events.ts";
import type { Rest } from "./rest.ts";
import type { SizeReport, SizeResult } from "./size.ts";

const MONTH_S = 30 * 24 * 3_600;

type Row = readonly [title: string, cell: (cluster: SizeResult) => string];

const EVENT_ROWS: readonly Row[] = [
  ["deploy: every node answers every port", ({ deploy }) => milliseconds(deploy.ms)],
  ["  Weft's CPU time on the leader", ({ deploy }) => milliseconds(deploy.leaderCPUMs)],
  ["  on a worker", ({ deploy }) => milliseconds(deploy.workerCPUMs)],
  ["update: lost requests", ({ update }) => lost(update.requests)],
  ["leader crashed: lost requests", ({ lostLeader }) => lost(lostLeader.requests)],
];

const DETAIL_ROWS: readonly Row[] = [
  ...restRows("follower"),
  ...restRows("worker"),
  ["update of six tasks", ({ update }) => milliseconds(update.ms)],
  ["  longest wait", ({ update }) => milliseconds(update.requests.slowestMs)],
  ["worker crashed: noticed", ({ deadWorker }) => milliseconds(deadWorker.noticedMs)],
  ["  its tasks", ({ deadWorker }) => figure(deadWorker.tasks)],
  ["  running elsewhere", ({ deadWorker }) => milliseconds(deadWorker.runningElsewhereMs)],
  ["leader crashed: first write", ({ lostLeader }) => milliseconds(lostLeader.firstWriteMs)],
  ["  restarted tasks", ({ lostLeader }) => figure(lostLeader.restartedTasks)],
  ["update: Weft's CPU time on the leader", ({ update }) => milliseconds(update.leaderCPUMs)],
  ["  on a worker", ({ update }) => milliseconds(update.workerCPUMs)],
];

/** The rows for users. */
export function summarizeSize(report: SizeReport): string {
  return render(report, [...EVENT_ROWS, ...restRows("leader")]);
}

export function renderSize(report: SizeReport): string {
  return render(report, [...EVENT_ROWS, ...restRows("leader"), ...DETAIL_ROWS]);
}

export function restCells({ cpuShare, proportionalBytes, bytesPerSecond }: Rest) {
  return {
    cpu: `${(100 * cpuShare).toFixed(1)} %`,
    memory: mebibytes(proportionalBytes),
    traffic: `${figure((bytesPerSecond * MONTH_S) / 1e9)} GB`,
  };
}

function restRows(role: keyof SizeResult["rest"]): readonly Row[] {
  return [
    [`${role} at rest: of a core`, ({ rest }) => restCells(rest[role]).cpu],
    ["  memory", ({ rest }) => restCells(rest[role]).memory],
    ["  traffic in 30 days", ({ rest }) => restCells(rest[role]).traffic],
  ];
}

function render({ services, clusters }: SizeReport, rows: readonly Row[]): string {
  const table = renderTable(
    [{ title: "", align: "left" }, ...clusters.map(({ nodes }) => ({ title: `${nodes} nodes` }))],
    rows.map(([title, cell]) => [title, ...clusters.map(cell)]),
  );
  return `Size: three managers and ${services} services, each event once\n\n${table}`;
}

function lost({ failed, sent }: Requests): string {
  return `${figure(failed)} of ${figure(sent)}`;
}
