/** The IPv4 addresses that an object uses. */
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { addressNumber } from "../../shared/cluster/networks/cidr.ts";
import { hasEnded } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { ObjectsByKind } from "../store/store.ts";

export type Addresses = readonly (readonly [networkID: string, address: number])[];
export type Holder = "service" | "task" | "attachment";

/** A task counts as long as it may have a container. */
export const addressesOf: { readonly [K in Holder]: (object: ObjectsByKind[K]) => Addresses } = {
  service: ({ endpoint }) =>
    (endpoint?.virtualIPs ?? []).flatMap(({ networkID, addr }) => addressesIn(networkID, [addr])),
  task: (task) =>
    hasEnded(task)
      ? []
      : task.networksAttachments.flatMap(({ network, addresses }) =>
          addressesIn(network.id, addresses),
        ),
  attachment: ({ networkID, addresses }) => addressesIn(networkID, addresses),
};

export function addressesIn(networkID: string, addresses: readonly string[]): Addresses {
  return addresses
    .filter((address) => !isOfIPv6(address))
    .map((address) => [networkID, addressNumber(address)] as const);
}
