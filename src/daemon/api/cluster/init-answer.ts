/**
 * The warning of `swarm init` about unencrypted traffic. Docker's answer is only the node's ID. Its CLI prints that text,
 * and then inspects the node by it. So the CLI gets the warning behind the ID, and other clients get the ID alone.
 */
import {
  encryptsNewNetworks,
  needsEncryption,
  tunnelAddressOf,
} from "../../../manager/store/queries/encryption.ts";
import type { ApiCall } from "../request/call.ts";

const WARNING =
  "its kernel has no WireGuard, so requests to published ports and host names, and the packets of overlay networks, will cross between the public addresses UNENCRYPTED. Install a kernel with WireGuard, and run 'weft encryption on' before you deploy";
const SUFFIX = `, WARNING: ${WARNING}`;

/** For a cluster that has just been created. */
export function initAnswer({ context, request }: ApiCall, nodeID: string): string {
  const snapshot = context.backend.manager()?.store.view();
  const node = snapshot?.get("node", nodeID);
  if (snapshot === undefined || node === undefined || encryptsNewNetworks(snapshot)) return nodeID;
  if (!needsEncryption([tunnelAddressOf(node)])) return nodeID;
  context.log.warn("the new cluster is not encrypted", { reason: WARNING });
  return request.headers["user-agent"]?.startsWith("Docker-Client/") ? nodeID + SUFFIX : nodeID;
}

export function withoutInitWarning(reference: string): string {
  return reference.replace(SUFFIX, "");
}
