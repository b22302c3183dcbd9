/** The part "swarm" as tables, with the limits that no change may exceed. Pure. */
import { median } from "../stats.ts";
import { type Column, figure, ratio, renderTable } from "../table.ts";
import { type ClusterCosts, PATHS, type PathName } from "./costs.ts";
import type { KernelCosts, Release, SwarmReport } from "./swarm.ts";

const TITLES: Readonly<Record<PathName, string>> = {
  "kept-local": "kept connection, task on the entry node",
  "kept-remote": "kept connection, task on another node",
  "new-local": "new connection, task on the entry node",
  "new-remote": "new connection, task on another node",
};

/**
 * Weft's instructions divided by Docker Swarm's. A change that exceeds one of these is a regression. A new connection costs
 * more, because conntrack and the rules see its handshake and its end.
 */
const RATIOS_MAX: Readonly<Record<Release, { readonly kept: number; readonly new: number }>> = {
  bookworm: { kept: 0.72, new: 0.86 },
  trixie: { kept: 0.66, new: 0.8 },
};

const TITLE = "Swarm: thousands of instructions for a request, of everything that takes part";
const COLUMNS = columnsOf("Docker Swarm", "Weft", "ratio");

export function renderSwarm({ kernels }: SwarmReport): string {
  const tables = tablesOf(kernels, [...COLUMNS, { title: "limit" }]);
  return [TITLE, ...tables, ...excesses({ kernels })].join("\n");
}

/** The tables for the manual, without the limits. */
export function summarizeSwarm({ kernels }: SwarmReport): string {
  return [TITLE, ...tablesOf(kernels, COLUMNS)].join("\n");
}

function columnsOf(...titles: readonly string[]): readonly Column[] {
  return [{ title: "", align: "left" }, ...titles.map((title) => ({ title }))];
}

/** Cells beyond the columns are left out. */
function tablesOf(kernels: readonly KernelCosts[], columns: readonly Column[]): readonly string[] {
  return kernels.map(
    (costs) =>
      `\nLinux ${costs.kernel}\n${renderTable(columns, [...rowsOf(costs), restOf(costs)])}`,
  );
}

/** One sentence for each figure above its limit. */
export function excesses({ kernels }: SwarmReport): readonly string[] {
  return kernels.flatMap((costs) => {
    const { kernel } = costs;
    const figures = PATHS.map(
      (path) => [TITLES[path], ratioOf(costs, path), limitOf(costs, path)] as const,
    );
    return figures
      .filter(([, found, limit]) => found > limit)
      .map(
        ([title, found, limit]) =>
          `Linux ${kernel}, ${title}: ${ratio(found)} is above ${ratio(limit)}`,
      );
  });
}

function rowsOf(costs: KernelCosts): readonly (readonly string[])[] {
  return PATHS.map((path) => [
    TITLES[path],
    figure(costOf(costs, "Docker Swarm", path)),
    figure(costOf(costs, "Weft", path)),
    ratio(ratioOf(costs, path)),
    ratio(limitOf(costs, path)),
  ]);
}

function limitOf({ release }: KernelCosts, path: PathName): number {
  return RATIOS_MAX[release][path.startsWith("new") ? "new" : "kept"];
}

/** This row has no limit here. The part "control" has one, as a share of a core. */
function restOf({ clusters }: KernelCosts): readonly string[] {
  const [swarm, weft] = [
    clusterOf(clusters, "Docker Swarm").atRest,
    clusterOf(clusters, "Weft").atRest,
  ];
  return [
    "all daemons at rest, millions in a second",
    figure(swarm),
    figure(weft),
    ratio(weft / swarm),
    "–",
  ];
}

function ratioOf(costs: KernelCosts, path: PathName): number {
  return costOf(costs, "Weft", path) / costOf(costs, "Docker Swarm", path);
}

function costOf({ clusters }: KernelCosts, kind: ClusterCosts["kind"], path: PathName): number {
  return median(clusterOf(clusters, kind).requests[path]);
}

function clusterOf(clusters: readonly ClusterCosts[], kind: ClusterCosts["kind"]): ClusterCosts {
  const found = clusters.find((costs) => costs.kind === kind);
  if (found === undefined) throw new RangeError(`the guest did not measure ${kind}`);
  return found;
}
