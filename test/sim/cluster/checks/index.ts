/** The promises that each run checks. */

import type { Cluster } from "../cluster.ts";
import { MANAGER_CHECKS } from "../managers/checks.ts";
import { badVersions } from "./bad-versions.ts";
import { canaries } from "./canaries.ts";
import { certificates } from "./certificates.ts";
import type { Check } from "./check.ts";
import { connections } from "./connections.ts";
import { convergence } from "./convergence.ts";
import { endlessWrites } from "./endless-writes.ts";
import { floatingHolders } from "./floating.ts";
import { floatingReturns } from "./floating-return.ts";
import { jobRuns } from "./job-runs.ts";
import { oneLocalWriter } from "./local-volumes.ts";
import { movedData } from "./moved-data.ts";
import { moves } from "./moves.ts";
import { oneRelease } from "./releases.ts";
import { keptRows } from "./rows.ts";
import { singleWriter } from "./single-writer.ts";
import { oneRunForEachTime, startOrder } from "./timing.ts";
import { tunnels } from "./tunnels.ts";
import { uniqueness } from "./uniqueness.ts";

export const CHECKS: readonly ((cluster: Cluster) => Check)[] = [
  uniqueness,
  connections,
  singleWriter,
  oneLocalWriter,
  keptRows,
  movedData,
  moves,
  canaries,
  badVersions,
  oneRelease,
  floatingHolders,
  floatingReturns,
  startOrder,
  oneRunForEachTime,
  jobRuns,
  certificates,
  ...MANAGER_CHECKS,
  convergence,
  tunnels,
  endlessWrites,
];
