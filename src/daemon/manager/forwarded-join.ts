/** Forwards a node's join from another manager to the leader, which issues the certificate. */

import { SystemError } from "../../base/errors.ts";
import type { Caller, CertificateAsked, CertificateIssued } from "../../manager/ca/node-ca.ts";
import { requestMembership } from "../../shared/certificates/client.ts";
import { identityOfCertificate } from "../../shared/certificates/identity.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { NodeAvailability } from "../../shared/cluster/objects.ts";

const DEADLINE_MS = 5_000;

export async function forwardJoin(
  leaderAddr: string,
  { material }: NodeCertificates,
  asked: CertificateAsked & { readonly caller: Caller },
): Promise<CertificateIssued> {
  const certificate = await requestMembership({
    ...asked,
    addr: leaderAddr,
    deadlineMs: DEADLINE_MS,
    rootCertificate: material.rootCertificate,
    request: asked.csr,
    // The leader checks it.
    availability: asked.availability as NodeAvailability,
    // The leader sees this manager's address instead of the node's.
    advertiseAddr: asked.advertiseAddr === "" ? asked.caller.remoteAddress : asked.advertiseAddr,
  });
  const identity = identityOfCertificate(certificate);
  if (identity === undefined) throw new SystemError("the leader's certificate is no node's");
  return { nodeID: identity.nodeID, certificate };
}
