/** Removes a stack's services, secrets, configs and networks, as `docker stack rm` does. */
import { WeftError } from "../../base/errors.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import type { Labels, Network } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { hasVolume } from "../../shared/cluster/volumes/local-volumes.ts";
import { stackVolumesOf } from "../local-volumes/deletions.ts";
import { isCurrent } from "../store/queries/payload-versions.ts";
import { serviceNetworks } from "../store/queries/service-networks.ts";
import {
  deleteRemovedStack,
  putRemovedStack,
  removedStacksIn,
} from "../store/records/removed-stacks.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { putMaintenance } from "./maintenance-writes.ts";
import { removeNetwork } from "./networks/network-writes.ts";
import { removePayload } from "./payloads/payload-writes.ts";

export interface StackRemoval {
  /** The removed objects, as "service shop_web". */
  readonly removed: readonly string[];
  /** One sentence for each object that something outside the stack uses. */
  readonly kept: readonly string[];
}

/** The objects with the stack's label. */
export function objectsOfStack(snapshot: Snapshot, stack: string) {
  const isOwn = ({ spec }: { readonly spec: { readonly labels: Labels } }) =>
    stackOf(spec) === stack;
  return {
    services: snapshot.list("service").filter(isOwn),
    secrets: snapshot.list("secret").filter(isOwn).filter(isCurrent),
    configs: snapshot.list("config").filter(isOwn).filter(isCurrent),
    networks: snapshot.list("network").filter(isOwn),
  };
}

export function removeStack(tx: Transaction, stack: string): StackRemoval {
  const { services, secrets, configs, networks } = objectsOfStack(tx, stack);
  const [removed, kept]: [string[], string[]] = [[], []];
  const remove = (what: string, write: () => void) => {
    try {
      write();
      removed.push(what);
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      kept.push(`${what} stays: ${withoutRpcWords(error.message)}`);
    }
  };
  forgetEmptiedStacks(tx);
  if (services.length > 0)
    putRemovedStack(tx, stack, stackVolumesOf(services.map(({ spec }) => spec)));
  putMaintenance(tx, stack, undefined);
  for (const { id, spec } of services)
    remove(`service ${spec.name}`, () => tx.delete("service", id));
  for (const { id, spec } of secrets)
    remove(`secret ${spec.name}`, () => removePayload(tx, "secret", id));
  for (const { id, spec } of configs)
    remove(`config ${spec.name}`, () => removePayload(tx, "config", id));
  for (const network of networks) {
    const [what, user] = [`network ${network.spec.name}`, serviceIn(tx, network)];
    if (user === undefined) remove(what, () => removeNetwork(tx, network));
    else kept.push(`${what} stays: service ${user} uses it`);
  }
  return { removed, kept };
}

/** The name of a service that uses the network. Docker's refusal has only its ID. */
function serviceIn(snapshot: Snapshot, { id }: Network): string | undefined {
  return snapshot
    .list("service")
    .find(({ spec }) => serviceNetworks(snapshot, spec).some(({ network }) => network.id === id))
    ?.spec.name;
}

/** Deletes the records that decide about no volume any more. */
function forgetEmptiedStacks(tx: Transaction): void {
  const mayExist = (volume: string) =>
    tx.list("node").some((node) => hasVolume(node, volume) !== false);
  for (const [stack, { own, external }] of removedStacksIn(tx))
    if (external.length === 0 && !own.some(mayExist)) deleteRemovedStack(tx, stack);
}
