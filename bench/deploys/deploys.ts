/** The part "deploys": the wait for a health check beside Docker Swarm's, and etcd's size after many deploys of files. */
import { InvalidParameterError } from "../../src/base/errors.ts";
import { composeUnavailable } from "../../src/lab/docker-clis.ts";
import { LabError } from "../../src/lab/errors.ts";
import type { Options } from "../options.ts";
import type { Progress } from "../progress.ts";
import { type CheckResult, measureChecks } from "./checks.ts";
import { type EtcdResult, measureEtcd } from "./etcd-sizes.ts";

const FULL = { rounds: 3, deploys: 40 };
const QUICK = { rounds: 1, deploys: 4 };

export interface DeploysReport {
  readonly checks: readonly CheckResult[];
  readonly etcd: readonly EtcdResult[];
}

export async function benchDeploys(
  { isQuick, rows }: Pick<Options, "isQuick" | "rows">,
  progress: Progress,
): Promise<DeploysReport> {
  const missing = composeUnavailable();
  if (missing !== undefined) throw new LabError(missing);
  const { rounds, deploys } = isQuick ? QUICK : FULL;
  const isSelected = (title: string) =>
    rows.length === 0 || rows.some((text) => title.includes(text));
  if (!["check", "etcd"].some(isSelected))
    throw new InvalidParameterError("--row selects no row of deploys");
  const checks: CheckResult[] = [];
  for (const engines of isSelected("check") ? (["own", "new"] as const) : []) {
    for (const kind of ["Weft", "Docker Swarm"] as const) {
      progress.part(`Deploys: a health check with ${kind}, ${engines} Engine`);
      checks.push(await measureChecks(kind, engines, rounds));
    }
  }
  return { checks, etcd: isSelected("etcd") ? await measureEtcd(deploys, progress) : [] };
}
