/** The warnings that a client gets for its write of a service. Pure. */

import { interfaceNameWarnings } from "../../../shared/cluster/networks/endpoint-options.ts";
import { type Node, type Service, type ServiceSpec } from "../../../shared/cluster/objects.ts";
import { publishLabelWarnings } from "../../../shared/cluster/ports/publish-labels.ts";
import { emptyHeaderWarnings } from "../../../shared/cluster/routes/header-labels.ts";
import { httpRoutesOf, publicPortOf } from "../../../shared/cluster/routes/http-labels.ts";
import { holdWarnings } from "../../../shared/cluster/services/hold.ts";
import { replicaDataRemarks } from "../../../shared/cluster/volumes/replica-data.ts";
import { twoWriterWarnings } from "../../../shared/cluster/volumes/two-writers.ts";
import { dataWarnings } from "../../causes/tasks/volume-causes.ts";
import { traefikCauses } from "../../causes/traefik/traefik-causes.ts";
import { balanceWarnings } from "../../causes/traffic/balance-causes.ts";
import { isDatabase } from "../../orchestrator/placement/databases.ts";
import { findService } from "../../store/queries/finders.ts";
import type { Snapshot } from "../../store/store.ts";
import { replacementWarnings } from "../payloads/payload-users.ts";
import { canaryWarnings } from "./canary-writes.ts";
import { hostNetworkWarnings } from "./host-network.ts";
import { replicaWarnings } from "./kept-replicas.ts";
import { oldEngineWarnings } from "./old-engines.ts";
import { labelProblems, lacksMemoryLimit, NO_MEMORY_LIMIT } from "./service-checks.ts";
import { nameServerWarnings, olderNetworksWarnings } from "./spec.ts";

/** The warnings about a new service. `given` is the client's spec, and `snapshot` has the new service. */
export function creationWarnings(
  snapshot: Snapshot,
  given: ServiceSpec,
  id: string,
): readonly string[] {
  return [
    ...(warningsOf(given, snapshot.list("node")) ?? []),
    ...orderWarnings(given),
    ...replicaDataRemarks(snapshot.get("service", id)?.spec ?? given),
    ...traefikWarnings(snapshot, id),
  ];
}

/** The warnings about an update. `given` is the client's spec, and `snapshot` has the updated service. */
export function updateWarnings(
  snapshot: Snapshot,
  given: ServiceSpec,
  before: Service,
): readonly string[] {
  const service = findService(snapshot, before.id);
  return [
    ...(warningsOf(given, snapshot.list("node")) ?? []),
    ...(isDatabase(snapshot, service) ? [] : orderWarnings(given)),
    ...replacementWarnings(snapshot, before, service.spec),
    ...canaryWarnings(snapshot, service),
    ...holdWarnings(service.spec, before.spec),
    ...replicaDataRemarks(service.spec, before.spec),
    ...replicaWarnings(given, service.spec),
    ...dataWarnings(snapshot, service),
    ...traefikWarnings(snapshot, service.id),
  ];
}

/** Warnings for the CLI to print. Undefined without any. */
function warningsOf(spec: ServiceSpec, nodes: readonly Node[]): readonly string[] | undefined {
  const labelWarnings = publishLabelWarnings(spec.labels, [
    ...(spec.endpointSpec?.ports ?? []),
    ...httpRoutesOf(spec).map((route) => ({ publishedPort: publicPortOf(route) })),
  ]);
  const warnings = [
    ...labelWarnings,
    ...nameServerWarnings(spec),
    ...olderNetworksWarnings(spec),
    ...labelProblems(spec),
    ...emptyHeaderWarnings(spec.labels, httpRoutesOf(spec)),
    ...balanceWarnings(spec, nodes),
    ...hostNetworkWarnings(spec),
    ...(spec.taskTemplate.networks ?? []).flatMap(({ driverOpts }) =>
      interfaceNameWarnings(driverOpts),
    ),
    ...oldEngineWarnings(spec, nodes),
    ...(lacksMemoryLimit(spec) ? [NO_MEMORY_LIMIT] : []),
  ];
  return warnings.length === 0 ? undefined : warnings;
}

function orderWarnings(spec: ServiceSpec): readonly string[] {
  return twoWriterWarnings(spec).map(({ problem, fix }) => `${problem}. ${fix}`);
}

function traefikWarnings(snapshot: Snapshot, serviceID: string): readonly string[] {
  const service = snapshot.get("service", serviceID);
  return (service ? traefikCauses(snapshot, service) : []).map(
    ({ problem, fix }) => `${problem}. ${fix}`,
  );
}
