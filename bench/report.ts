/** The whole result. `--format json` prints it, and the tables and the chart are made from it. */

import type { CommandsReport } from "./commands/commands.ts";
import { renderCommands } from "./commands/table.ts";
import type { ControlReport } from "./control/control.ts";
import { renderControl } from "./control/table.ts";
import type { DeploysReport } from "./deploys/deploys.ts";
import { renderDeploys } from "./deploys/table.ts";
import type { DrainsReport } from "./drains/drains.ts";
import { renderDrains } from "./drains/table.ts";
import type { EncryptionReport } from "./encryption/encryption.ts";
import { renderEncryption } from "./encryption/table.ts";
import type { FailuresReport } from "./failures/failures.ts";
import { renderFailures } from "./failures/table.ts";
import type { FloatingReport } from "./floating/floating.ts";
import { renderFloating } from "./floating/table.ts";
import type { HttpsReport } from "./https/https.ts";
import { renderHttps } from "./https/table.ts";
import type { IdleReport } from "./idle/idle.ts";
import { renderIdle } from "./idle/table.ts";
import type { ImagesReport } from "./images/images.ts";
import { renderImages } from "./images/table.ts";
import { busyNotice, type MachineReport } from "./machine.ts";
import type { ManagersReport } from "./managers/managers.ts";
import { renderManagers } from "./managers/table.ts";
import { PARTS, type Part } from "./options.ts";
import type { OverloadReport } from "./overload/overload.ts";
import { renderOverload } from "./overload/table.ts";
import type { PathsReport } from "./paths/paths.ts";
import { renderPaths } from "./paths/table.ts";
import type { ScaleReport } from "./scale/scale.ts";
import { renderScale } from "./scale/table.ts";
import type { SizeReport } from "./size/size.ts";
import { renderSize } from "./size/table.ts";
import type { SnapshotResult } from "./snapshots/snapshots.ts";
import { renderSnapshots } from "./snapshots/table.ts";
import type { StartsReport } from "./starts/starts.ts";
import { renderStarts } from "./starts/table.ts";
import type { SwarmReport } from "./swarm/swarm.ts";
import { renderSwarm } from "./swarm/table.ts";
import { renderWear } from "./wear/table.ts";
import type { WearReport } from "./wear/wear.ts";

export interface Report {
  readonly startedAt: string;
  readonly seconds: number;
  readonly isQuick: boolean;
  readonly machine: MachineReport;
  readonly paths?: PathsReport;
  readonly scale?: ScaleReport;
  readonly control?: ControlReport;
  readonly commands?: CommandsReport;
  readonly starts?: StartsReport;
  readonly images?: ImagesReport;
  readonly deploys?: DeploysReport;
  readonly snapshots?: readonly SnapshotResult[];
  readonly drains?: DrainsReport;
  readonly https?: HttpsReport;
  readonly failures?: FailuresReport;
  readonly overload?: OverloadReport;
  readonly floating?: FloatingReport;
  readonly size?: SizeReport;
  readonly managers?: ManagersReport;
  readonly idle?: IdleReport;
  readonly swarm?: SwarmReport;
  readonly encryption?: EncryptionReport;
  readonly wear?: WearReport;
}

/** The tables of the parts that were measured. */
function renderParts(report: Report): readonly string[] {
  const parts = {
    paths: report.paths && renderPaths(report.paths),
    scale: report.scale && renderScale(report.scale),
    control: report.control && renderControl(report.control),
    commands: report.commands && renderCommands(report.commands),
    starts: report.starts && renderStarts(report.starts),
    images: report.images && renderImages(report.images),
    deploys: report.deploys && renderDeploys(report.deploys),
    snapshots: report.snapshots && renderSnapshots(report.snapshots),
    drains: report.drains && renderDrains(report.drains),
    https: report.https && renderHttps(report.https),
    failures: report.failures && renderFailures(report.failures),
    overload: report.overload && renderOverload(report.overload),
    floating: report.floating && renderFloating(report.floating),
    size: report.size && renderSize(report.size),
    managers: report.managers && renderManagers(report.managers),
    idle: report.idle && renderIdle(report.idle),
    swarm: report.swarm && renderSwarm(report.swarm),
    encryption: report.encryption && renderEncryption(report.encryption),
    wear: report.wear && renderWear(report.wear),
  } satisfies Record<Part, string | undefined>;
  return PARTS.flatMap((part) => parts[part] ?? []);
}

export function renderReport(report: Report): string {
  return `${[renderMachine(report), ...renderParts(report)].join("\n\n\n")}\n`;
}

export function renderMachine({ machine, startedAt, seconds, isQuick }: Report): string {
  const { cores, processor, memoryGiB, kernel, architecture, versions } = machine;
  const programs = Object.entries(versions).map(([program, version]) => `${program} ${version}`);
  const notice = busyNotice(machine);
  const busy = notice === undefined ? "" : `\nDo not trust these figures: ${notice}.`;
  return [
    `Weft's benchmark, ${startedAt}, ${Math.round(seconds)} s${isQuick ? ", --quick" : ""}${busy}`,
    `${cores} cores of ${processor} (${architecture}), ${memoryGiB} GiB, Linux ${kernel}`,
    programs.join(", "),
  ].join("\n");
}
