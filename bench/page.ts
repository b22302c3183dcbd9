/** Writes the users' tables into docs/reference/performance.md, each between the markers of its part. Pure. */
import { InvalidParameterError } from "../src/base/errors.ts";
import { summarizeCommands } from "./commands/table.ts";
import { summarizeControl } from "./control/table.ts";
import { summarizeDrains } from "./drains/table.ts";
import { summarizeEncryption } from "./encryption/table.ts";
import { summarizeFailures } from "./failures/table.ts";
import { renderFloating } from "./floating/table.ts";
import { renderHttps } from "./https/table.ts";
import { renderIdle } from "./idle/table.ts";
import { renderImages } from "./images/table.ts";
import { busyNotice, hardwareOf, type MachineReport } from "./machine.ts";
import { summarizeManagers } from "./managers/table.ts";
import type { Part } from "./options.ts";
import { summarizeOverload } from "./overload/table.ts";
import type { Report } from "./report.ts";
import { summarizeScale } from "./scale/table.ts";
import { summarizeSize } from "./size/table.ts";
import { renderSnapshots } from "./snapshots/table.ts";
import { renderStarts } from "./starts/table.ts";
import { summarizeSwarm } from "./swarm/table.ts";

/** The parts that have a table on the page. The others are only printed. */
export const PAGE_TABLES = {
  images: ({ images }) => images && renderImages(images),
  commands: ({ commands }) => commands && summarizeCommands(commands),
  swarm: ({ swarm }) => swarm && summarizeSwarm(swarm),
  encryption: ({ encryption }) => encryption && summarizeEncryption(encryption),
  control: ({ control }) => control && summarizeControl(control),
  idle: ({ idle }) => idle && renderIdle(idle),
  starts: ({ starts }) => starts && renderStarts(starts),
  snapshots: ({ snapshots }) => snapshots && renderSnapshots(snapshots),
  drains: ({ drains }) => drains && summarizeDrains(drains),
  failures: ({ failures }) => failures && summarizeFailures(failures),
  overload: ({ overload }) => overload && summarizeOverload(overload),
  floating: ({ floating }) => floating && renderFloating(floating),
  https: ({ https }) => https && renderHttps(https),
  scale: ({ scale }) => scale && summarizeScale(scale),
  size: ({ size }) => size && summarizeSize(size),
  managers: ({ managers }) => managers && summarizeManagers(managers),
} satisfies Partial<Record<Part, (report: Report) => string | undefined>>;

/** The emulator's counts of instructions do not depend on the machine. */
const EMULATED: readonly string[] = ["swarm", "encryption"] satisfies Part[];

/** Throws unless the figures of these parts may go into the manual. */
export function requireIdle(machine: MachineReport, parts: readonly string[]): void {
  const notice = busyNotice(machine);
  if (notice === undefined || parts.every((part) => EMULATED.includes(part))) return;
  throw new InvalidParameterError(
    `--page and --chart need an idle machine, but ${notice}: stop them, or omit these options`,
  );
}

/** The page with the tables of the measured parts replaced. Everything else stays as it is. */
export function fillPage(page: string, report: Report): string {
  let filled = page;
  for (const [part, render] of Object.entries(PAGE_TABLES)) {
    const table = render(report);
    if (table === undefined) continue;
    requireIdle(report.machine, [part]);
    filled = replace(filled, part, `${originOf(report, part)}\n${table}`);
  }
  return filled;
}

/** One line below the chart. */
export function chartCaption({ machine, paths }: Report): string {
  const rounds = `medians of ${paths?.rounds ?? 0} rounds`;
  return `${hardwareOf(machine)}; ${rounds}, the line is between the quartiles`;
}

function replace(page: string, part: string, text: string): string {
  const [begin, end] = [`<!-- bench ${part} -->`, `<!-- end ${part} -->`];
  const [from, to] = [page.indexOf(begin), page.indexOf(end)];
  if (from < 0 || to < from) {
    throw new InvalidParameterError(`the page lacks the lines "${begin}" and "${end}"`);
  }
  return `${page.slice(0, from)}${begin}\n\`\`\`text\n${text}\n\`\`\`\n${page.slice(to)}`;
}

/** The command and the hardware. */
function originOf({ machine, isQuick }: Report, part: string): string {
  const command = `make bench PART=${part}${isQuick ? " BENCH=--quick" : ""}`;
  return `${command}  # ${EMULATED.includes(part) ? "emulated" : hardwareOf(machine)}`;
}
