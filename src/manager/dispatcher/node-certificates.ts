/** The certificates that all nodes get. Pure. */

import { defined } from "../../base/data/defined.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { diffKeyed, isEmptyDelta } from "../../shared/mesh/keyed-delta.ts";
import type { HostCertificate, NodeCertificates } from "../../shared/protocol/host-certificates.ts";
import { servedCertificates } from "../store/queries/certificate-choice.ts";
import { hasHosts } from "../store/queries/route-certificates.ts";
import { userListsIn } from "../store/queries/route-users.ts";
import { acmeAccountIn } from "../store/records/acme-records.ts";
import type { Snapshot } from "../store/store.ts";

/** Undefined until the cluster has a route. Unchanged parts of `before` keep their identity. */
export function updateCertificates(
  before: NodeCertificates | undefined,
  snapshot: Snapshot,
  nowMs: number,
): NodeCertificates | undefined {
  if (before === undefined && !snapshot.list("service").some(hasHosts)) return undefined;
  const found = new Map<string, HostCertificate & { readonly hosts: string[] }>();
  for (const [host, { id, pem }] of servedCertificates(snapshot, nowMs)) {
    if (!found.has(id)) found.set(id, { id, hosts: [], pem });
    found.get(id)?.hosts.push(host);
  }
  const certificates = new Map<string, HostCertificate>();
  for (const [id, certificate] of found) {
    const known = before?.certificates.get(id);
    const isSame = known !== undefined && sameValue(known.hosts, certificate.hosts);
    certificates.set(id, isSame ? known : certificate);
  }
  const thumbprint = acmeAccountIn(snapshot)?.thumbprint;
  const lists = userListsIn(snapshot);
  const userLists = lists.size === 0 ? undefined : lists;
  const isUnchanged =
    before !== undefined &&
    before.thumbprint === thumbprint &&
    isEmptyDelta(diffKeyed(before.userLists ?? new Map(), lists)) &&
    isEmptyDelta(diffKeyed(before.certificates, certificates));
  return isUnchanged ? before : { ...defined({ userLists, thumbprint }), certificates };
}
