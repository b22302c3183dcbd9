/** The part "images" as a table: medians, a row for each number of nodes. */
import { median } from "../stats.ts";
import { milliseconds, renderTable } from "../table.ts";
import type { ImagesReport } from "./images.ts";

export function renderImages({ megabytes, results }: ImagesReport): string {
  const columns = ["nodes", "Weft", "docker save | docker load", "ratio"].map((title) => ({
    title,
  }));
  const rows = results.map(({ nodes, weftMs, pipeMs }) => {
    const [weft, pipe] = [median(weftMs), median(pipeMs)];
    return [`${nodes}`, milliseconds(weft), milliseconds(pipe), (weft / pipe).toFixed(2)];
  });
  const rounds = results[0]?.weftMs.length ?? 0;
  const title = `Images: ${megabytes} MB from a manager to its workers; medians of ${rounds} rounds`;
  return [title, "", renderTable(columns, rows)].join("\n");
}
