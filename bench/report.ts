/** The whole result. `--format json` prints it, and the tables and the chart are made from it. */

import { VERSION } from "../src/base/version.ts";
import type { ControlReport } from "./control/control.ts";
import { renderControl } from "./control/table.ts";
import type { DrainsReport } from "./drains/drains.ts";
import { renderDrains } from "./drains/table.ts";
import type { ExecReport } from "./exec/exec.ts";
import { renderExec } from "./exec/table.ts";
import type { FailuresReport } from "./failures/failures.ts";
import { renderFailures } from "./failures/table.ts";
import type { FloatingReport } from "./floating/floating.ts";
import { renderFloating } from "./floating/table.ts";
import type { GrowthReport } from "./growth/growth.ts";
import { renderGrowth } from "./growth/table.ts";
import type { HttpsReport } from "./https/https.ts";
import { renderHttps } from "./https/table.ts";
import type { ImagesReport } from "./images/images.ts";
import { renderImages } from "./images/table.ts";
import type { ListsReport } from "./lists/lists.ts";
import { renderLists } from "./lists/table.ts";
import type { MachineReport } from "./machine.ts";
import type { ManagersReport } from "./managers/managers.ts";
import { renderManagers } from "./managers/table.ts";
import type { NamesReport } from "./names/names.ts";
import { renderNames } from "./names/table.ts";
import type { NeighboursReport } from "./neighbours/neighbours.ts";
import { renderNeighbours } from "./neighbours/table.ts";
import type { NetworksReport } from "./networks/networks.ts";
import { renderNetworks } from "./networks/table.ts";
import { PARTS, type Part } from "./options.ts";
import type { PathsReport } from "./paths/paths.ts";
import { summarizePaths } from "./paths/summary.ts";
import { renderPaths } from "./paths/table.ts";
import type { ScaleReport } from "./scale/scale.ts";
import { renderScale } from "./scale/table.ts";
import type { DeploysReport } from "./starts/deploys.ts";
import type { StartsReport } from "./starts/starts.ts";
import { renderDeploys, renderStarts } from "./starts/table.ts";
import type { SwarmReport } from "./swarm/swarm.ts";
import { renderSwarm } from "./swarm/table.ts";
import { renderUpdates } from "./updates/table.ts";
import type { UpdatesReport } from "./updates/updates.ts";
import { renderVolumes } from "./volumes/table.ts";
import type { VolumesReport } from "./volumes/volumes.ts";
import { renderWear } from "./wear/table.ts";
import type { WearReport } from "./wear/wear.ts";

export interface Report {
  readonly startedAt: string;
  readonly seconds: number;
  readonly isQuick: boolean;
  readonly machine: MachineReport;
  readonly paths?: PathsReport;
  readonly overlays?: PathsReport;
  readonly scale?: ScaleReport;
  readonly networks?: NetworksReport;
  readonly neighbours?: NeighboursReport;
  readonly control?: ControlReport;
  readonly starts?: StartsReport;
  readonly deploys?: DeploysReport;
  readonly updates?: UpdatesReport;
  readonly images?: ImagesReport;
  readonly volumes?: VolumesReport;
  readonly exec?: ExecReport;
  readonly drains?: DrainsReport;
  readonly https?: HttpsReport;
  readonly failures?: FailuresReport;
  readonly floating?: FloatingReport;
  readonly lists?: ListsReport;
  readonly names?: NamesReport;
  readonly growth?: GrowthReport;
  readonly managers?: ManagersReport;
  readonly swarm?: SwarmReport;
  readonly wear?: WearReport;
}

/** The report warns when other programs used more than this share of the cores. */
const BUSY_MAX = 0.05;

/** The tables of the parts that were measured, by the part's name. `isShort` sums up the longest ones. */
export function renderParts(report: Report, isShort = false): ReadonlyMap<Part, string> {
  const pathsOf = (result: PathsReport, title?: string) =>
    isShort ? summarizePaths(result) : renderPaths(result, title);
  const parts = {
    paths: report.paths && pathsOf(report.paths),
    overlays: report.overlays && pathsOf(report.overlays, "Overlays"),
    scale: report.scale && renderScale(report.scale),
    networks: report.networks && renderNetworks(report.networks),
    neighbours: report.neighbours && renderNeighbours(report.neighbours),
    control: report.control && renderControl(report.control),
    starts: report.starts && renderStarts(report.starts),
    deploys: report.deploys && renderDeploys(report.deploys),
    updates: report.updates && renderUpdates(report.updates),
    images: report.images && renderImages(report.images),
    volumes: report.volumes && renderVolumes(report.volumes),
    exec: report.exec && renderExec(report.exec),
    drains: report.drains && renderDrains(report.drains, isShort),
    https: report.https && renderHttps(report.https),
    failures: report.failures && renderFailures(report.failures),
    floating: report.floating && renderFloating(report.floating),
    lists: report.lists && renderLists(report.lists),
    names: report.names && renderNames(report.names),
    managers: report.managers && renderManagers(report.managers),
    growth: report.growth && renderGrowth(report.growth),
    swarm: report.swarm && renderSwarm(report.swarm),
    wear: report.wear && renderWear(report.wear),
  } satisfies Record<Part, string | undefined>;
  return new Map(
    PARTS.flatMap((part) => {
      const text = parts[part];
      return text === undefined ? [] : [[part, text] as const];
    }),
  );
}

export function renderReport(report: Report): string {
  return `${[renderMachine(report), ...renderParts(report).values()].join("\n\n\n")}\n`;
}

/** As "6.1.0", without a distribution's additions. */
function versionOf(kernel: string): string {
  return /^[\d.]*/.exec(kernel)?.[0] ?? "";
}

/** One line below the chart. */
export function chartCaption({ machine, startedAt, paths }: Report): string {
  const day = startedAt.slice(0, "2026-01-01".length);
  const kernel = versionOf(machine.kernel);
  const rounds = `medians of ${paths?.rounds ?? 0} rounds`;
  return `${machine.cores} cores of ${machine.processor}, Linux ${kernel}, ${day}; ${rounds}, the line is between the quartiles`;
}

/** One line above a table in the documentation, and a second one for figures that may be wrong. */
export function renderOrigin({ machine, startedAt, isQuick }: Report, part: string): string {
  const day = startedAt.slice(0, "2026-01-01".length);
  // Instructions are counted there. They do not depend on the machine.
  if (part === "swarm") return `${day}, Weft ${VERSION}, emulated`;
  const { cores, processor, kernel } = machine;
  const quick = isQuick ? ", --quick" : "";
  return `${day}, Weft ${VERSION}, ${cores} cores of ${processor}, Linux ${versionOf(kernel)}${quick}${busyWarning(machine)}`;
}

function busyWarning({ busyBefore }: MachineReport): string {
  if (busyBefore < BUSY_MAX) return "";
  const share = Math.round(100 * busyBefore);
  return `\nOther programs used ${share} % of the cores before the start: do not trust these figures.`;
}

export function renderMachine({ machine, startedAt, seconds, isQuick }: Report): string {
  const { cores, processor, memoryGiB, kernel, architecture, versions } = machine;
  const programs = Object.entries(versions).map(([program, version]) => `${program} ${version}`);
  const busy = busyWarning(machine);
  return [
    `Weft's benchmark, ${startedAt}, ${Math.round(seconds)} s${isQuick ? ", --quick" : ""}${busy}`,
    `${cores} cores of ${processor} (${architecture}), ${memoryGiB} GiB, Linux ${kernel}`,
    programs.join(", "),
  ].join("\n");
}
