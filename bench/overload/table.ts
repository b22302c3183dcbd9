/** The part "overload" as a table. Each cell has Weft's figure, and then Docker Swarm's. */
import { figure, renderTable } from "../table.ts";
import type { OverloadReport, OverloadRound } from "./overload.ts";

const FIGURES: Readonly<Record<string, (round: OverloadRound) => string>> = {
  "new tasks": ({ newTasks }) => `${newTasks}`,
  "lost requests": ({ requests }) => `${requests?.lost ?? "–"}`,
  "failed commands": (round) => `${failedOf(round)}`,
  "slowest, s": (round) => slowestS(round).toFixed(1),
};

/** The table, and the errors of the failed commands. */
export function renderOverload(report: OverloadReport): string {
  const errors = report.clusters.flatMap(({ kind, rounds }) =>
    rounds.flatMap(({ title, writes }) =>
      writes.flatMap(({ error }) => (error === undefined ? [] : [`${kind}, ${title}: ${error}`])),
    ),
  );
  return [faultsOf(report), ...new Set(errors)].join("\n");
}

/** The sums over all faults, for the manual. */
export function summarizeOverload({ clusters }: OverloadReport): string {
  type Rounds = readonly OverloadRound[];
  const sum = (rounds: Rounds, of: (round: OverloadRound) => number) =>
    figure(rounds.reduce((total, round) => total + of(round), 0));
  const isSlower = (round: OverloadRound) =>
    clusters.some(({ rounds }) =>
      rounds.some((it) => it.title === round.title && slowestS(it) < slowestS(round)),
    );
  const cells: Readonly<Record<string, (rounds: Rounds) => string>> = {
    "needless new tasks": (rounds) => sum(rounds, ({ newTasks }) => newTasks),
    "lost requests": (rounds) => sum(rounds, ({ requests }) => requests?.lost ?? Number.NaN),
    "failed commands": (rounds) => sum(rounds, failedOf),
    "slowest command": (rounds) => `${Math.max(...rounds.map(slowestS)).toFixed(1)} s`,
    "faults in which it is slower": (rounds) => `${rounds.filter(isSlower).length}`,
  };
  const table = renderTable(
    [{ title: "", align: "left" }, ...clusters.map(({ kind: title }) => ({ title }))],
    Object.entries(cells).map(([title, of]) => [title, ...clusters.map((it) => of(it.rounds))]),
  );
  return `Overload: three managers with 12 tasks, over ${clusters[0]?.rounds.length} faults\n\n${table}`;
}

function failedOf({ writes }: OverloadRound): number {
  return writes.filter(({ error }) => error !== undefined).length;
}

/** In tenths of a second. */
function slowestS({ writes }: OverloadRound): number {
  return Math.round(Math.max(...writes.map(({ tookMs }) => tookMs)) / 100) / 10;
}

function faultsOf({ clusters }: OverloadReport): string {
  const columns = [
    { title: "", align: "left" as const },
    ...Object.keys(FIGURES).map((title) => ({ title })),
  ];
  const rows = (clusters[0]?.rounds ?? []).map(({ title }) => {
    const rounds = clusters.flatMap((each) => each.rounds.filter((one) => one.title === title));
    return [title, ...Object.values(FIGURES).map((of) => rounds.map(of).join(" / "))];
  });
  return [
    `Overload: three managers with 12 tasks; ${clusters.map(({ kind }) => kind).join(" / ")}`,
    "",
    renderTable(columns, rows),
    ...clusters.flatMap(({ kind, notes }) => notes.map((note) => `${kind}: ${note}`)),
  ].join("\n");
}
