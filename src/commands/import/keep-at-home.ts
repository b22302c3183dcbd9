/**
 * Keeps the old Swarm's tasks on the host of their data. When that host is drained, they would start elsewhere with an empty
 * volume, and clients would write there.
 */
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { constrained, homeOf } from "./copied-service.ts";
import type { CopyRow } from "./copy-plan.ts";
import { editService } from "./edit-service.ts";
import { type SwarmSnapshot } from "./swarm-snapshot.ts";

export interface OldSwarm {
  readonly swarm: SwarmSnapshot;
  readonly old: EngineClient;
}

/** Constrains the copied services there as their copies are. Running tasks are not restarted. */
export async function keepAtHome(
  plan: readonly Pick<CopyRow, "kind" | "oldID">[],
  { swarm, old }: OldSwarm,
): Promise<void> {
  const copied = new Set(plan.flatMap(({ kind, oldID }) => (kind === "service" ? [oldID] : [])));
  for (const service of swarm.services) {
    const home = copied.has(service.ID) ? homeOf(service, swarm) : undefined;
    if (home === undefined) continue;
    await editService(old, service.Spec.Name, (spec) =>
      constrained(spec, `node.hostname==${home}`),
    );
  }
}
