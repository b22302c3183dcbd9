/** Tasks that wait for the allocator or for a cluster volume, and services that the orchestrator cannot plan. */
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { merged, type Subject, type TaskCause } from "../subject.ts";

export function waitingCauses({ snapshot, service, wanted }: Subject): readonly Cause[] {
  const causes = merged(wanted, (task) => unallocated(task) ?? withoutVolume(snapshot, task));
  return service.problem === undefined ? causes : [unplannable(service.problem), ...causes];
}

export function unplannable(problem: string): Cause {
  const fix =
    "Undo the last change with 'docker service rollback'. Report this as a bug of Weft, with the leading manager's log.";
  return cause({ kind: "unplannable", severity: "failing", problem, fix });
}

function unallocated({ status: { state, err, fullNetworks } }: Task): TaskCause | undefined {
  if (state !== "new" || err === undefined) return undefined;
  const fix =
    fullNetworks === undefined
      ? ""
      : "Free addresses in the network, or move the service to a network with a larger subnet.";
  return { kind: "unallocated", severity: "failing", problem: err, fix };
}

function withoutVolume(snapshot: Snapshot, { volumes = [], status }: Task): TaskCause | undefined {
  if (isTaskStateAtLeast(status.state, "ready")) return undefined;
  const volume = volumes
    .flatMap(({ id }) => snapshot.get("volume", id) ?? [])
    .find(({ problem }) => problem !== undefined);
  if (volume === undefined) return undefined;
  return {
    kind: "volume",
    severity: "failing",
    problem: `volume ${volume.spec.name} ${volume.problem}`,
    fix: `Check the plugin ${volume.spec.driver.name} on the leading manager, and its storage. Weft tries again by itself.`,
  };
}
