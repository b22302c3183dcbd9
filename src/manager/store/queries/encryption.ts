/** Which networks are encrypted between nodes, and which nodes can take part. */

import { present } from "../../../base/data/defined.ts";
import { canonicalAddress, isPrivateAddress } from "../../../base/net/ip-address.ts";
import type {
  Attachment,
  Cluster,
  Labels,
  Network,
  NetworkSpec,
  Node,
  Service,
} from "../../../shared/cluster/objects.ts";
import type { Snapshot, Transaction } from "../store.ts";
import { findIngressNetwork } from "./finders.ts";
import { serviceNetworks, usesIngress } from "./service-networks.ts";

/** Docker's driver option. Its value does not matter, except "false". */
export const ENCRYPTED_OPTION = "encrypted";

export function isEncrypted({ driverOptions }: Pick<NetworkSpec, "driverOptions">): boolean {
  const value = driverOptions[ENCRYPTED_OPTION];
  return value !== undefined && value !== "false";
}

/** Whether an overlay network has neither asked for encryption nor opted out of it. */
export function isUndecided({ driver, driverOptions }: NetworkSpec): boolean {
  return driver === "overlay" && driverOptions[ENCRYPTED_OPTION] === undefined;
}

export function encryptsNewNetworks(snapshot: Snapshot): boolean {
  return snapshot.list("cluster")[0]?.encryptsNewNetworks === true;
}

/** Whether others may read the packets between nodes at these addresses. A new cluster is then encrypted. */
export function needsEncryption(addresses: readonly string[]): boolean {
  return !addresses.flatMap((address) => canonicalAddress(address) ?? []).every(isPrivateAddress);
}

/** The address at which the node's tunnels end. */
export function tunnelAddressOf({ status }: Pick<Node, "status">): string {
  return status.dataPathAddr ?? status.addr;
}

/** Changes the cluster's setting. The ingress network follows it while no network is in use. */
export function switchEncryption(tx: Transaction, isOn: boolean): void {
  for (const { encryptsNewNetworks: _, ...cluster } of tx.list("cluster"))
    tx.put("cluster", { ...cluster, ...present({ encryptsNewNetworks: isOn }) });
  const ingress = findIngressNetwork(tx);
  if (ingress === undefined) return;
  const { services, attachments } = obstaclesToEncryption(tx, [ingress]);
  if (services.length > 0 || attachments.length > 0) return;
  // Otherwise the published ports of a stack with encrypted networks would turn readable.
  if (!isOn && tx.list("network").some((other) => other.id !== ingress.id && hasEncryption(other)))
    return;
  const { isEncryptedByCluster: _, ...plain } = ingress;
  const spec = { ...ingress.spec, driverOptions: requestedOptions(ingress) };
  tx.put("network", withClusterEncryption(tx, { ...plain, spec }));
}

/** Applies the cluster's setting. The network gets Docker's own option, so the previous release keeps it encrypted. */
export function withClusterEncryption<N extends Pick<Network, "spec">>(
  snapshot: Snapshot,
  network: N,
): N {
  const { spec } = network;
  if (!isUndecided(spec) || !encryptsNewNetworks(snapshot)) return network;
  const driverOptions = { ...spec.driverOptions, [ENCRYPTED_OPTION]: "" };
  return { ...network, spec: { ...spec, driverOptions }, isEncryptedByCluster: true };
}

/**
 * The services and containers that keep these networks from being encrypted. Encryption lowers the MTU, and a running
 * container cannot follow. All overlay networks derive their MTU from the ingress network's, so their users count for it.
 */
export function obstaclesToEncryption(
  snapshot: Snapshot,
  networks: readonly Network[],
): { readonly services: readonly Service[]; readonly attachments: readonly Attachment[] } {
  const hasIngress = networks.some(({ spec }) => spec.ingress);
  const overlays = snapshot.list("network").filter(({ spec }) => spec.driver === "overlay");
  const ids = new Set((hasIngress ? overlays : networks).map(({ id }) => id));
  const isUser = (service: Service) =>
    (hasIngress && usesIngress(service)) ||
    serviceNetworks(snapshot, service.spec).some(({ network }) => ids.has(network.id));
  return {
    services: snapshot.list("service").filter(isUser),
    attachments: snapshot.list("attachment").filter(({ networkID }) => ids.has(networkID)),
  };
}

/** The options that the network's creator gave. Programs such as OpenTofu would replace a network with a further one. */
export function requestedOptions({ spec, isEncryptedByCluster }: Network): Labels {
  const { [ENCRYPTED_OPTION]: _, ...others } = spec.driverOptions;
  return isEncryptedByCluster ? others : spec.driverOptions;
}

/** The generation of keys that nodes should have. 0 without encrypted networks. */
export function wantedGeneration(snapshot: Snapshot, { tunnelKeys }: Cluster): number {
  return snapshot.list("network").some(hasEncryption) ? (tunnelKeys?.generation ?? 0) : 0;
}

export function hasEncryption({ spec }: Network): boolean {
  return spec.driver === "overlay" && isEncrypted(spec);
}

/** Why the node cannot take part in encrypted networks, after its name. Undefined if it can, as far as managers know. */
export function whyUnableToEncrypt({ description }: Node): string | undefined {
  if (description?.encryption === undefined) return "has not reported whether it can encrypt";
  return description.encryption.problem;
}

/** The same for the present. A node makes its key when the cluster has its first encrypted network. */
export function whyNotEncrypting(node: Node): string | undefined {
  const hasNoKey = node.description?.encryption?.keys.length === 0;
  return whyUnableToEncrypt(node) ?? (hasNoKey ? "has no key yet" : undefined);
}
