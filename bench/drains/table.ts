/** The part "drains" as a table, with the losses that break a promise. Pure. */
import { renderTable } from "../table.ts";
import type { DrainsReport, RowResult, Update } from "./drains.ts";
import { DISTANCES, type Distance, FAR_MS, type Row, titleOf, trafficOf } from "./rows.ts";
import { lostOf } from "./tally.ts";

const PLACES: Readonly<Record<Distance, string>> = { near: "near", far: `${FAR_MS} ms away` };
const SETTINGS = { drained: "Weft's default", atOnce: "signal at once" } as const;

/** The manual leaves out the rows with a balancer or large answers. */
const USERS_TRAFFIC = ["HTTP/1.1", "HTTPS", "HTTP/2", "gRPC", "WebSockets"];

/** The table for the manual. It shows the distant clients, which tend to lose more, and adds up the servers. */
export function summarizeDrains({ rows }: DrainsReport): string {
  const columns = [
    ...["", "server"].map((title) => ({ title, align: "left" as const })),
    ...Object.values(SETTINGS).map((title) => ({ title })),
  ];
  const shown = rows.filter(({ row }) => USERS_TRAFFIC.includes(trafficOf(row)));
  const cells = [...Map.groupBy(shown, ({ row }) => trafficOf(row))].flatMap(([traffic, results]) =>
    [...Map.groupBy(results, ({ row }) => row.stop)].map(([stop, servers], index) => [
      index === 0 ? traffic : "",
      stop,
      sumOf(servers.map(({ drained }) => drained)),
      sumOf(servers.map(({ atOnce }) => atOnce)),
    ]),
  );
  const title = `Drains: lost requests of clients ${PLACES.far}, in one update`;
  return [title, "", renderTable(columns, cells)].join("\n");
}

function sumOf(updates: readonly Update[]): string {
  const lost = updates.reduce((sum, { far }) => sum + lostOf(far), 0);
  return `${lost} of ${updates.reduce((sum, { far }) => sum + far.sent, 0)}`;
}

export function renderDrains({ rows }: DrainsReport): string {
  const figures = [PLACES.near, PLACES.far, "time"].map((title) => ({ title }));
  const left = (title: string) => ({ title, align: "left" as const });
  const columns = [left(""), left("server"), left("|"), ...figures, left("|"), ...figures];
  const cells = rows.map(({ row, drained, atOnce }, index) => [
    ...labelsOf(row, rows[index - 1]?.row),
    ...cellsOf(drained, row.promised),
    ...cellsOf(atOnce, []),
  ]);
  const table = renderTable(columns, cells);
  const first = table.indexOf("|");
  const second = table.indexOf("|", first + 1);
  return [
    "Drains: lost requests while two tasks are replaced, and the update's time. * The limit is 0",
    "",
    `${`${" ".repeat(first)}| ${SETTINGS.drained}`.padEnd(second)}| ${SETTINGS.atOnce}`,
    table,
    ...rows.flatMap(excessesOf),
    "",
    "Losses by client:",
    ...rows.flatMap(lossesOf),
  ].join("\n");
}

function labelsOf(row: Row, above: Row | undefined): readonly string[] {
  const traffic = above !== undefined && trafficOf(above) === trafficOf(row) ? "" : trafficOf(row);
  return [traffic, `${row.server}, ${row.stop}`];
}

function cellsOf(update: Update, promised: readonly Distance[]): readonly string[] {
  const losses = DISTANCES.map((distance) => {
    const counts = update[distance];
    return `${promised.includes(distance) ? "* " : ""}${lostOf(counts)} of ${counts.sent}`;
  });
  return ["|", ...losses, `${(update.tookMs / 1_000).toFixed(1)} s`];
}

function excessesOf({ row, drained }: RowResult): readonly string[] {
  return row.promised
    .filter((distance) => lostOf(drained[distance]) > 0)
    .map((distance) => {
      const lost = lostOf(drained[distance]);
      return `${titleOf(row)}, ${PLACES[distance]}: ${lost} lost is above the limit of 0`;
    });
}

function lossesOf(result: RowResult): readonly string[] {
  return (["drained", "atOnce"] as const).flatMap((setting) =>
    DISTANCES.flatMap((distance) => {
      const losses = Object.entries(result[setting][distance].losses).sort(([one], [other]) =>
        one.localeCompare(other),
      );
      const list = losses.map(([loss, count]) => `${count} ${loss}`).join(", ");
      const where = `${titleOf(result.row)}, ${SETTINGS[setting]}, ${PLACES[distance]}`;
      return list === "" ? [] : [`  ${where}: ${list}`];
    }),
  );
}
