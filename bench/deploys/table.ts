/** The part "deploys" as tables. */
import { bytesText } from "../../src/base/text/byte-size.ts";
import { median } from "../stats.ts";
import { milliseconds, renderTable } from "../table.ts";
import type { CheckRound } from "./checks.ts";
import type { DeploysReport } from "./deploys.ts";

export function renderDeploys({ checks, etcd }: DeploysReport): string {
  const checkRows = checks.flatMap(({ kind, engine, first, updates }) => [
    [engine, "first", kind, ...cellsOf([first])],
    [engine, "update", kind, ...cellsOf(updates)],
  ]);
  const etcdRows = etcd.map(({ files, deploys, sizes }) => [
    `${deploys}`,
    files,
    ...(["memoryBytes", "databaseBytes", "logBytes"] as const).map((key) =>
      bytesText(Math.max(...sizes.map((size) => size[key]))),
    ),
  ]);
  return [
    ...tableOf(
      "Deploys: one service whose health check passes at once",
      ["Engine", "deploy", "with", "command ends", "after the container's start"],
      checkRows,
    ),
    ...tableOf(
      "Deploys: 10 MB of files, and the largest etcd after any deploy",
      ["deploys", "files", "memory", "database", "log"],
      etcdRows,
    ),
  ].join("\n\n");
}

function tableOf(title: string, titles: readonly string[], rows: readonly string[][]): string[] {
  const columns = titles.map((each) => ({ title: each }));
  return rows.length === 0 ? [] : [title, renderTable(columns, rows)];
}

function cellsOf(rounds: readonly CheckRound[]): readonly string[] {
  return (["commandMs", "afterStartMs"] as const).map((key) =>
    milliseconds(median(rounds.map((round) => round[key]))),
  );
}
