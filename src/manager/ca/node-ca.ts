/**
 * Answers nodes that ask a manager for a certificate. A new node needs a join token, and a member needs its present
 * certificate. Nodes that are not in the store are refused.
 */

import { isIP } from "node:net";
import type { Clock } from "../../base/clock.ts";
import { ForbiddenError, InvalidParameterError, UnauthorizedError } from "../../base/errors.ts";
import { derivedID, type NodeID } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import { isSameToken } from "../../shared/certificates/join-token.ts";
import { subnetsOverlap } from "../../shared/cluster/networks/subnet-overlap.ts";
import {
  type Cluster,
  NODE_AVAILABILITIES,
  type Node,
  type NodeAvailability,
  type NodeRole,
} from "../../shared/cluster/objects.ts";
import {
  type AnnouncedAddresses,
  dataPathAddrOf,
  dataPathFamily,
  type NodeAddresses,
  nodeAddressesOf,
  underlayFamily,
} from "../store/queries/underlay.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { nodeValidityMs, openClusterCA, rootsOf, type Signer, theCluster } from "./cluster-ca.ts";
import { provenIdentity } from "./expired-certificate.ts";
import { type VerifiedRequest, verifyRequest } from "./root-ca.ts";

export interface NodeCAComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** Prepares the cluster for one more manager, and rejects if it can have no other. */
  readonly prepareForManager?: () => Promise<void>;
}

/** The caller, as TLS identified it. */
export interface Caller {
  /** From a certificate of this cluster's CA. Absent without one. */
  readonly identity?: NodeIdentity;
  readonly remoteAddress: string;
}

export interface CertificateAsked extends AnnouncedAddresses {
  readonly csr: string;
  readonly token: string;
  readonly availability: string;
  readonly hostRoutes: readonly string[];
  /** Both are present in the renewal of an expired certificate. */
  readonly expiredCertificate?: string;
  readonly renewalToken?: string;
}

export interface CertificateIssued {
  readonly nodeID: NodeID;
  readonly certificate: string;
}

export class NodeCA {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #prepare: (() => Promise<void>) | undefined;
  #opened: { readonly cluster: Cluster; readonly signer: Signer };

  /** Throws SystemError if the store does not have the signing key. */
  constructor(components: NodeCAComponents) {
    this.#store = components.store;
    const cluster = theCluster(this.#store.view());
    this.#opened = { cluster, signer: openClusterCA(this.#store) };
    this.#clock = components.clock;
    this.#log = components.log;
    this.#prepare = components.prepareForManager;
  }

  /** The root whose digest is in the join tokens. During a rotation it is the old one. */
  rootCertificate(): string {
    return theCluster(this.#store.view()).rootCACertificate;
  }

  /** Whether the node is in the cluster. */
  isMember({ nodeID, clusterID }: NodeIdentity): boolean {
    const snapshot = this.#store.view();
    return theCluster(snapshot).id === clusterID && snapshot.get("node", nodeID) !== undefined;
  }

  async issue(asked: CertificateAsked, caller: Caller): Promise<CertificateIssued> {
    return asked.token === "" ? await this.#renew(asked, caller) : await this.#join(asked, caller);
  }

  async #join(asked: CertificateAsked, caller: Caller): Promise<CertificateIssued> {
    const cluster = theCluster(this.#store.view());
    const role = roleOfToken(cluster, asked.token);
    if (role === "manager") await this.#prepare?.();
    const availability = decodeAvailability(asked.availability);
    refuseOverlap(asked.hostRoutes, this.#store.view());
    const addresses = nodeAddressesOf(asked, caller.remoteAddress);
    refuseOtherFamily(addresses, this.#store.view());
    const request = await verifyRequest(asked.csr);
    // The ID follows from the key, so a repeated join with the same key is the same member.
    const nodeID = derivedID<NodeID>(request.spki);
    const certificate = await this.#sign(request, nodeID, role, cluster);
    await this.#store.update((tx) => {
      // Checked again, since the token may have been rotated while the certificate was signed.
      roleOfToken(theCluster(tx), asked.token);
      const { spec, ...known } = tx.get("node", nodeID) ?? { id: nodeID, spec: { labels: {} } };
      tx.put("node", {
        ...known,
        spec: { ...spec, role, availability },
        status: { state: "unknown", ...addresses },
      });
    });
    this.#log.info("node joined", { nodeID, role, addr: addresses.addr });
    return { nodeID, certificate };
  }

  async #renew(asked: CertificateAsked, caller: Caller): Promise<CertificateIssued> {
    const { identity } = caller;
    if (identity === undefined) return await this.#renewByToken(asked);
    const node = memberOf(this.#store.view(), identity);
    return await this.#signAgain(await verifyRequest(asked.csr), node);
  }

  /** For a member whose certificate has expired. A worker's token renews no manager. */
  async #renewByToken(asked: CertificateAsked): Promise<CertificateIssued> {
    const { csr, expiredCertificate = "", renewalToken = "" } = asked;
    const cluster = theCluster(this.#store.view());
    const role = roleOfToken(cluster, renewalToken);
    const request = await verifyRequest(csr);
    const identity = provenIdentity(expiredCertificate, request.spki, rootsOf(cluster));
    const node = memberOf(this.#store.view(), identity);
    if (role === "manager" || node.spec.role === "worker")
      return await this.#signAgain(request, node);
    throw new ForbiddenError(`node ${node.id} has the role of a manager: use the managers' token`);
  }

  async #signAgain(request: VerifiedRequest, node: Node): Promise<CertificateIssued> {
    const cluster = theCluster(this.#store.view());
    const certificate = await this.#sign(request, node.id, node.spec.role, cluster);
    this.#log.info("certificate renewed", { nodeID: node.id, role: node.spec.role });
    return { nodeID: node.id, certificate };
  }

  #sign(
    request: VerifiedRequest,
    nodeID: NodeID,
    role: NodeRole,
    cluster: Cluster,
  ): Promise<string> {
    return this.#signer(cluster).issue({
      request,
      identity: { nodeID, clusterID: cluster.id, role },
      validityMs: nodeValidityMs(cluster),
      now: this.#clock.now(),
    });
  }

  /** Opened again after a change of the cluster, which may have another root. */
  #signer(cluster: Cluster): Signer {
    if (this.#opened.cluster !== cluster) {
      this.#opened = { cluster, signer: openClusterCA(this.#store) };
    }
    return this.#opened.signer;
  }
}

/**
 * Refuses a host with a route that overlaps the ingress network. Either the route would misdirect the mesh's packets,
 * or the mesh would hide the host's network. Users' networks are separate from the hosts' and need no check.
 */
function refuseOverlap(hostRoutes: readonly string[], snapshot: Snapshot): void {
  const networks = snapshot
    .list("network")
    .filter(({ spec }) => spec.ingress)
    .flatMap(({ spec, ipam }) =>
      (ipam?.config ?? []).flatMap(({ subnet }) =>
        subnet === undefined ? [] : [{ name: spec.name, subnet }],
      ),
    );
  for (const route of hostRoutes) {
    const hidden = networks.find(({ subnet }) => subnetsOverlap(route, subnet));
    if (hidden === undefined) continue;
    // The cluster's IPv6 prefix is random, so a new cluster has another one.
    const fix = isOfIPv6(route)
      ? "make the cluster anew"
      : "make the cluster with --default-addr-pool";
    throw new InvalidParameterError(
      `this host has a route to ${route}, which overlaps with ${hidden.subnet} of the cluster's network ${hidden.name}: give the host's network (a Docker bridge, a VPN) another subnet, or ${fix}`,
    );
  }
}

/** The member with this identity. Throws if the node was removed or belongs to another cluster. */
export function memberOf(snapshot: Snapshot, identity: NodeIdentity | undefined): Node {
  if (identity === undefined) {
    throw new UnauthorizedError("a certificate of this cluster is needed for this call");
  }
  if (identity.clusterID !== theCluster(snapshot).id) {
    throw new ForbiddenError(`node ${identity.nodeID} belongs to another cluster`);
  }
  const node = snapshot.get("node", identity.nodeID);
  if (node === undefined) {
    throw new ForbiddenError(`node ${identity.nodeID} was removed from the cluster`);
  }
  return node;
}

function roleOfToken(cluster: Cluster, token: string): NodeRole {
  if (isSameToken(token, cluster.joinTokens.worker)) return "worker";
  if (isSameToken(token, cluster.joinTokens.manager)) return "manager";
  throw new InvalidParameterError("A valid join token is necessary to join this cluster");
}

function decodeAvailability(text: string): NodeAvailability {
  if (text === "") return "active";
  const known = NODE_AVAILABILITIES.find((availability) => availability === text);
  if (known === undefined) throw new InvalidParameterError(`invalid availability "${text}"`);
  return known;
}

/** Nodes reach each other over the IP family of their managers, and both ends of a tunnel have the same family. */
function refuseOtherFamily(addresses: NodeAddresses, snapshot: Snapshot): void {
  const { addr } = addresses;
  const family = underlayFamily(snapshot);
  if (family !== undefined && isIP(addr) !== family) {
    throw new InvalidParameterError(
      `this cluster's nodes reach each other over IPv${family}, and ${addr} is not such an address: name one with --advertise-addr`,
    );
  }
  const end = dataPathAddrOf(addresses);
  const tunnels = dataPathFamily(snapshot);
  if (tunnels === undefined || isIP(end) === tunnels) return;
  throw new InvalidParameterError(
    `this cluster's tunnels go over IPv${tunnels}, and ${end} is not such an address: name one with --data-path-addr`,
  );
}
