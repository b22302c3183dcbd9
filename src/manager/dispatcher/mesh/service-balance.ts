/** How nodes choose among a service's tasks, from its labels and its canary. Pure. */
import { present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { OWN_NODE } from "../../../shared/cluster/labels/balance-values.ts";
import type { Labels, Node, Service, Task } from "../../../shared/cluster/objects.ts";
import { balanceLabelsOf, preferredValueOf } from "../../../shared/cluster/ports/balance-labels.ts";
import { canaryPercentOf } from "../../../shared/cluster/services/canary.ts";
import { hasEnded, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import type { MeshBalance, MeshEndpoint, MeshService } from "../../../shared/mesh/mesh.ts";
import type { Snapshot } from "../../store/store.ts";

/** Empty for a service whose tasks get equal shares. */
export function serviceBalance(
  snapshot: Snapshot,
  labels: Labels,
  tasks: readonly Task[],
): Pick<MeshService, "balance"> {
  const { prefer, sticky } = balanceLabelsOf(labels);
  const canaries = tasks.filter((task) => canaryPercentOf(task) !== undefined && !hasEnded(task));
  const canary = canaries.find(isWanted) ?? canaries[0];
  if ((prefer ?? sticky ?? canary) === undefined) return {};
  const zones = isNodeLabel(prefer) ? zonesOf(snapshot.list("node"), prefer) : [];
  const canaryPercent = canary && canaryPercentOf(canary);
  return { balance: present({ prefer, zones, sticky, canaryPercent }) };
}

export function endpointBalance(
  { sticky, canaryPercent }: MeshBalance,
  task: Task,
): Pick<MeshEndpoint, "slot" | "canary"> {
  const canary = canaryPercent !== undefined && canaryPercentOf(task) !== undefined;
  return present({ slot: sticky && task.slot, canary });
}

/** The services whose part of the mesh depends on the nodes' labels. */
export function servicesWithZones(snapshot: Snapshot): readonly string[] {
  return withZones(snapshot.list("service"));
}

const withZones = onceForEach((services: readonly Service[]) =>
  services
    // A damaged service may have no spec.
    .filter(({ spec }) => isNodeLabel(balanceLabelsOf(spec?.labels ?? {}).prefer))
    .map(({ id }) => id),
);

function isNodeLabel(prefer: string | undefined): prefer is string {
  return prefer !== undefined && prefer !== OWN_NODE;
}

type Zones = NonNullable<MeshBalance["zones"]>;

const knownZones = onceForEach((_nodes: readonly Node[]) => new Map<string, Zones>());

function zonesOf(nodes: readonly Node[], label: string): Zones {
  const known = knownZones(nodes).get(label);
  if (known !== undefined) return known;
  const members = nodes
    .flatMap((node) => {
      const value = preferredValueOf(label, node);
      return node.index === undefined || value === "" ? [] : { index: node.index, value };
    })
    .sort((a, b) => a.index - b.index);
  const groups = Map.groupBy(members, ({ value }) => value);
  const zones = Array.from(groups.values(), (zone) => zone.map(({ index }) => index));
  knownZones(nodes).set(label, zones);
  return zones;
}
