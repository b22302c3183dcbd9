/** The part "exec" as a table: medians, a row for each place where the command is typed. */
import { median } from "../stats.ts";
import { figure, milliseconds, renderTable } from "../table.ts";
import type { ExecReport } from "./exec.ts";

export function renderExec({ megabytes, results }: ExecReport): string {
  const columns = [
    { title: "through", align: "left" as const },
    ...["output, MB/s", "input, MB/s", "docker exec … true"].map((title) => ({ title })),
  ];
  const rate = (ms: readonly number[]) => figure((1_000 * megabytes) / median(ms));
  const rows = results.map(({ title, outputMs, inputMs, emptyMs }) => [
    title,
    rate(outputMs),
    rate(inputMs),
    milliseconds(median(emptyMs)),
  ]);
  const rounds = results[0]?.emptyMs.length ?? 0;
  const title = `Exec: ${megabytes} MB from and to a worker's task; medians of ${rounds} rounds`;
  return [title, "", renderTable(columns, rows)].join("\n");
}
