/** The part "overload" as a table. Each cell has Weft's figure, and then Docker Swarm's. */
import { renderTable } from "../table.ts";
import type { OverloadReport, OverloadRound } from "./overload.ts";

const FIGURES: Readonly<Record<string, (round: OverloadRound) => string>> = {
  "new tasks": ({ newTasks }) => `${newTasks}`,
  "lost requests": ({ requests }) => `${requests?.lost ?? "–"}`,
  "failed commands": ({ writes }) => `${writes.filter(({ error }) => error !== undefined).length}`,
  "slowest, s": ({ writes }) =>
    (Math.max(...writes.map(({ tookMs }) => tookMs)) / 1_000).toFixed(1),
};

/** The table, and the errors of the failed commands. */
export function renderOverload(report: OverloadReport): string {
  const errors = report.clusters.flatMap(({ kind, rounds }) =>
    rounds.flatMap(({ title, writes }) =>
      writes.flatMap(({ error }) => (error === undefined ? [] : [`${kind}, ${title}: ${error}`])),
    ),
  );
  return [summarizeOverload(report), ...new Set(errors)].join("\n");
}

/** The table for the manual. */
export function summarizeOverload({ clusters }: OverloadReport): string {
  const columns = [
    { title: "", align: "left" as const },
    ...Object.keys(FIGURES).map((title) => ({ title })),
  ];
  const rows = (clusters[0]?.rounds ?? []).map(({ title }) => {
    const rounds = clusters.flatMap((each) => each.rounds.filter((one) => one.title === title));
    return [title, ...Object.values(FIGURES).map((figure) => rounds.map(figure).join(" / "))];
  });
  return [
    `Overload: three managers with 12 tasks; ${clusters.map(({ kind }) => kind).join(" / ")}`,
    "",
    renderTable(columns, rows),
    ...clusters.flatMap(({ kind, notes }) => notes.map((note) => `${kind}: ${note}`)),
  ].join("\n");
}
