/** Runs an operation under load, and reports what the clients saw. */
import type { SoakCluster } from "./cluster.ts";
import type { Loads } from "./loads.ts";
import type { Operation } from "./operations.ts";
import type { OperationResult } from "./report.ts";

/** Runs one operation, until every load has made enough requests after it. */
export async function runOne(
  cluster: SoakCluster,
  loads: Loads,
  operation: Operation,
): Promise<OperationResult> {
  const endSpan = loads.watch();
  const startedAt = Date.now();
  await operation.run(cluster);
  const tookMs = Date.now() - startedAt;
  return { operation, tookMs, startedAt, spans: await endSpan() };
}
