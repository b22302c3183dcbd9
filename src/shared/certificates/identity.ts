/** The identity in a certificate, in Docker's subject: O=cluster, OU=role, CN=node. */
import { X509Certificate } from "node:crypto";
import type { ClusterID, NodeID } from "../../base/ids.ts";
import type { NodeRole } from "../cluster/objects.ts";

export interface NodeIdentity {
  readonly nodeID: NodeID;
  readonly clusterID: ClusterID;
  readonly role: NodeRole;
}

/** Server names in certificates: a node asks a manager for the first one, and the CA has the last one. */
export const MANAGER_SERVER_NAME = "swarm-manager";
const WORKER_SERVER_NAME = "swarm-worker";
export const CA_SERVER_NAME = "swarm-ca";

export function organizationalUnit(role: NodeRole): string {
  return role === "manager" ? MANAGER_SERVER_NAME : WORKER_SERVER_NAME;
}

/** The identity in a certificate's subject. Undefined if it is not a node's. */
export function identityOfSubject(subject: {
  readonly O?: string | string[] | undefined;
  readonly OU?: string | string[] | undefined;
  readonly CN?: string | string[] | undefined;
}): NodeIdentity | undefined {
  const { O: clusterID, OU: unit, CN: nodeID } = subject;
  const role = unit === MANAGER_SERVER_NAME ? "manager" : "worker";
  if (role === "worker" && unit !== WORKER_SERVER_NAME) return undefined;
  if (typeof clusterID !== "string" || typeof nodeID !== "string") return undefined;
  return { nodeID: nodeID as NodeID, clusterID: clusterID as ClusterID, role };
}

/** The identity in a PEM certificate. Undefined if it is not a node's. */
export function identityOfCertificate(pem: string): NodeIdentity | undefined {
  return identityOfSubject(new X509Certificate(pem).toLegacyObject().subject);
}
