/** Checks a service's floating addresses against the cluster. Pure. */

import { InvalidParameterError } from "../../../base/errors.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { FLOATING_ADDRESSES_MAX } from "../../../shared/cluster/labels/floating-values.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { hasRouteLabels } from "../../../shared/cluster/routes/http-labels.ts";
import { findIngressNetwork } from "../../store/queries/finders.ts";
import type { Snapshot } from "../../store/store.ts";

/**
 * Refuses floating addresses that the cluster cannot use. Addresses that the stored spec has already are not checked
 * again, so that the service stays updatable.
 */
export function checkFloatingAddresses(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: ServiceSpec | undefined,
): void {
  const addresses = LABELS.floating.of(spec.labels);
  if (addresses.length === 0) return;
  if (!isReachedThroughMesh(spec)) {
    throw invalid(
      "the service publishes no port in the routing mesh: add one, as with --publish 80:80, or remove the label",
    );
  }
  const known = LABELS.floating.of(stored?.labels ?? {});
  const added = addresses.filter((address) => !known.includes(address));
  for (const address of added) checkFree(snapshot, address);
  if (added.length > 0) checkCount(snapshot, added);
}

function isReachedThroughMesh({ endpointSpec, labels }: ServiceSpec): boolean {
  const hasPort = endpointSpec?.ports.some(({ publishMode }) => publishMode === "ingress") === true;
  return hasPort || hasRouteLabels({ labels });
}

function checkFree(snapshot: Snapshot, address: string): void {
  const fix = "choose an address of the nodes' LAN that no machine has";
  const owner = snapshot
    .list("node")
    .filter((node) => nodeStateOf(node).kind !== "left")
    .find(({ status, description }) =>
      [status.addr, ...(description?.addresses ?? [])].includes(address),
    );
  if (owner !== undefined) {
    const name = owner.description?.hostname ?? owner.id;
    throw invalid(`${address} is an address of node ${name}: ${fix}`);
  }
  const subnets = findIngressNetwork(snapshot)?.ipam.config.map(({ subnet }) => subnet) ?? [];
  const subnet = subnets.find((each) => isWithin(address, each));
  if (subnet !== undefined) {
    throw invalid(`${address} is in the ingress network ${subnet}: ${fix}`);
  }
}

function checkCount(snapshot: Snapshot, added: readonly string[]): void {
  const used = snapshot.list("service").flatMap(({ spec }) => LABELS.floating.of(spec.labels));
  if (new Set([...used, ...added]).size <= FLOATING_ADDRESSES_MAX) return;
  throw invalid(
    `a cluster has ${FLOATING_ADDRESSES_MAX} floating addresses at most: let services share one`,
  );
}

function invalid(problem: string): InvalidParameterError {
  return new InvalidParameterError(`label ${LABELS.floating.name}: ${problem}`);
}
