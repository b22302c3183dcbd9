/** The part "images" as a table. */
import { bytesText } from "../../src/base/text/byte-size.ts";
import { median } from "../stats.ts";
import { milliseconds, renderTable } from "../table.ts";
import { type DeployRound, type ImagesReport, OTHER_IMAGES } from "./images.ts";

const TITLES = [
  "Engine",
  "deploy",
  "with",
  "both tasks run",
  "command ends",
  "CPU time",
  "a worker receives",
];

export function renderImages({ megabytes, results }: ImagesReport): string {
  const rows = results.flatMap(({ kind, engine, first, changes, crowded }) => [
    [engine, "first", kind, ...cellsOf([first])],
    [engine, "one small file", kind, ...cellsOf(changes)],
    ...(crowded.length > 0
      ? [[engine, `the same beside ${OTHER_IMAGES} images`, kind, ...cellsOf(crowded)]]
      : []),
  ]);
  const rounds = results[0]?.changes.length ?? 0;
  const title = `Images: a build of ${megabytes} MB on two workers; a change is the median of ${rounds} rounds`;
  const columns = TITLES.map((each) => ({ title: each }));
  return [title, "", renderTable(columns, rows)].join("\n");
}

function cellsOf(rounds: readonly DeployRound[]): readonly string[] {
  const of = (key: keyof DeployRound) => median(rounds.map((round) => round[key]));
  return [
    milliseconds(of("runningMs")),
    milliseconds(of("commandMs")),
    milliseconds(of("cpuMs")),
    bytesText(of("receivedBytes")),
  ];
}
