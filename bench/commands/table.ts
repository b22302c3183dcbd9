/** The part "commands" as tables of medians. Pure. */
import { median } from "../stats.ts";
import { figure, renderTable } from "../table.ts";
import { type CommandResult, type CommandsReport } from "./commands.ts";
import type { Sample } from "./stopwatch.ts";

type Figure = (samples: readonly Sample[]) => string;

const seconds =
  (msOf: (sample: Sample) => number | undefined): Figure =>
  (samples) => {
    const values = samples.flatMap((sample) => msOf(sample) ?? []);
    return values.length === 0 ? "–" : (median(values) / 1_000).toFixed(2);
  };
const ends = seconds(({ wallMs }) => wallMs);
const running = seconds(({ runningMs }) => runningMs);
const memory: Figure = (samples) =>
  samples.length === 0 ? "–" : figure(Math.round(median(samples.map(mebibytesOf))));

function mebibytesOf({ peakBytes }: Sample): number {
  return peakBytes / 2 ** 20;
}

function both(title: string, of: Figure) {
  const cell = ({ samples }: CommandResult) =>
    `${of(samples.Weft)} / ${of(samples["Docker Swarm"])}`.replace("– / –", "");
  return { title, cell };
}

export function renderCommands({ rounds, results, hangs }: CommandsReport): string {
  const own = seconds(({ hosts }) => hosts.ownMs);
  const table = render(`Commands: seconds, medians of ${rounds}; Weft / Docker Swarm`, results, [
    both("ends", ends),
    both("tasks run", running),
    both(
      "its CPU",
      seconds(({ commandMs }) => commandMs),
    ),
    both(
      "hosts' CPU",
      seconds(({ hosts }) => hosts.wholeMs),
    ),
    { title: "Weft's own", cell: ({ samples }) => own(samples.Weft) },
    both("its MiB", memory),
  ]);
  const notes = [...Map.groupBy(hangs, (row) => row)].map(
    ([row, { length }]) =>
      `Docker Swarm's command has hung in ${length} of ${rounds} rounds: ${row}`,
  );
  return [table, ...notes].join("\n");
}

/** The deploys that Docker Swarm has too, for the manual. */
export function summarizeCommands({ rounds, results }: CommandsReport): string {
  return render(
    `Commands: seconds, medians of ${rounds}; Weft / Docker Swarm`,
    results.filter(
      ({ title, samples }) => title.startsWith("weft deploy") && samples["Docker Swarm"].length > 0,
    ),
    [
      both("tasks run", running),
      both("ends", ends),
      both(
        "CPU time",
        seconds(({ commandMs, hosts }) => commandMs + hosts.wholeMs),
      ),
    ],
  );
}

/** Both sizes of a command follow each other. */
function render(
  heading: string,
  results: readonly CommandResult[],
  figures: readonly ReturnType<typeof both>[],
): string {
  const columns = [{ title: "", align: "left" as const }, { title: "" }, ...figures];
  const rows = [...Map.groupBy(results, ({ title }) => title).values()].flatMap((sizes) =>
    sizes.map((result, at) => [
      at === 0 ? result.title : "",
      result.size,
      ...figures.map(({ cell }) => cell(result)),
    ]),
  );
  return `${heading}\n\n${renderTable(columns, rows)}`;
}
