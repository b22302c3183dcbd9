/** The warning about networks whose packets cross between public addresses in plain text. */

import { canonicalAddress, isPrivateAddress } from "../../../base/net/ip-address.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import { encryptsNewNetworks, isUndecided } from "../../store/queries/encryption.ts";
import type { Snapshot } from "../../store/store.ts";
import { namesOf } from "../words.ts";

export interface Exposure {
  readonly problem: string;
  readonly fix: string;
}

/** Undefined with private addresses or a single node. A network that has opted out is not named. */
export function exposureOf(snapshot: Snapshot): Exposure | undefined {
  const nodes = snapshot.list("node").filter((node) => nodeStateOf(node).kind !== "left");
  const exposed = nodes.filter(({ status }) => {
    const address = canonicalAddress(status.dataPathAddr ?? status.addr);
    return address !== undefined && !isPrivateAddress(address);
  });
  const networks = snapshot.list("network").filter(({ spec }) => isUndecided(spec));
  if (nodes.length < 2 || exposed.length === 0 || networks.length === 0) return undefined;
  const names = shortList(networks.map(({ spec }) => spec.name).sort());
  return {
    problem: `${namesOf(exposed)} ${exposed.length === 1 ? "has a public address" : "have public addresses"}, and these networks are not encrypted between the nodes: ${names}`,
    fix: stepsToEncrypt(snapshot, networks),
  };
}

/** A network's packets get smaller with encryption, so its running tasks cannot follow. */
export function stepsToEncrypt(snapshot: Snapshot, networks: readonly Network[]): string {
  const hasIngress = networks.some(({ spec }) => spec.ingress);
  const hasOthers = networks.some(({ spec }) => !spec.ingress);
  const removed = [
    ...(hasIngress ? ["the services with a published port or a host name"] : []),
    ...(hasOthers ? ["the unencrypted overlay networks with their services"] : []),
  ].join(", and ");
  const command = hasIngress || !encryptsNewNetworks(snapshot) ? " Run 'weft encryption on'." : "";
  return `remove ${removed} ('docker stack rm' keeps the volumes).${command} Then deploy them again`;
}
