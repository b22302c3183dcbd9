/** The part "growth": what ten times as much of one thing costs a manager until each task has a node. */
import type { Progress } from "../progress.ts";
import { type ClusterSize, type Convergence, converge } from "./control-loops.ts";

const BASE: ClusterSize = {
  nodes: 50,
  services: 100,
  replicas: 5,
  ports: 2,
  networks: 10,
  secrets: 5,
  labels: 10,
  environment: 20,
};
/** The managers' half of the largest clusters. */
const LARGEST: ClusterSize = { ...BASE, nodes: 1_000, services: 1, replicas: 20_000 };
const DIMENSIONS = [
  ...(["nodes", "services", "replicas", "ports"] as const),
  ...(["networks", "secrets", "labels", "environment"] as const),
];
const DIMENSIONS_QUICK = ["nodes", "services", "replicas"] as const;
const FACTOR = 10;

export interface GrowthResult extends Convergence {
  readonly what: string;
  readonly tasks: number;
}

export interface GrowthReport {
  readonly results: readonly GrowthResult[];
}

export async function benchGrowth(
  { isQuick }: { readonly isQuick: boolean },
  progress: Progress,
): Promise<GrowthReport> {
  progress.part(`Growth: ${FACTOR} times as much of one thing`);
  // The first run also compiles the code.
  await converge(BASE);
  const sizes: readonly (readonly [what: string, size: ClusterSize])[] = [
    ["usual", BASE],
    ...(isQuick ? DIMENSIONS_QUICK : DIMENSIONS).map(
      (name) => [`${FACTOR} x ${name}`, { ...BASE, [name]: FACTOR * BASE[name] }] as const,
    ),
    ...(isQuick ? [] : ([["one service of 20,000 tasks", LARGEST]] as const)),
  ];
  const results: GrowthResult[] = [];
  for (const [what, size] of sizes) {
    progress.step(what);
    results.push({ what, tasks: size.services * size.replicas, ...(await converge(size)) });
  }
  return { results };
}
