/**
 * The cluster's CA and its join tokens. The private keys are in the store's secrets, and only this module uses them.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Clock } from "../../base/clock.ts";
import { InvalidParameterError, SystemError } from "../../base/errors.ts";
import type { ClusterID, NodeID } from "../../base/ids.ts";
import { millisecondsOf } from "../../base/text/duration.ts";
import { newKeyAndRequest } from "../../shared/certificates/certificate-request.ts";
import { newJoinToken } from "../../shared/certificates/join-token.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import type { Cluster, NodeRole } from "../../shared/cluster/objects.ts";
import type { Snapshot, Store } from "../store/store.ts";
import { ExternalCA, externalURLs } from "./external-ca.ts";
import {
  createRootCA,
  NODE_VALIDITY_MS_MIN,
  RootCA,
  type RootCAMaterial,
  verifyRequest,
} from "./root-ca.ts";

/** The name of the CA's private key in the store's secrets. During a rotation the value has both roots' keys. */
const CA_KEY_SECRET = "ca-key";
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [A-Z ]*PRIVATE KEY-----\n?/g;

/** The CA's part of a new cluster object. */
export interface NewClusterCA {
  readonly rootCA: RootCA;
  readonly joinTokens: Cluster["joinTokens"];
}

/** Creates a cluster's CA and its first join tokens. The key is durable when this resolves. */
export async function createClusterCA(store: Store, clock: Clock): Promise<NewClusterCA> {
  const material = await createRootCA(clock.now());
  await store.secrets.set(CA_KEY_SECRET, material.key);
  return { rootCA: new RootCA(material), joinTokens: newJoinTokens(material.certificate) };
}

/** Two new tokens for the cluster with this root certificate. */
export function newJoinTokens(rootCertificate: string): Cluster["joinTokens"] {
  return { worker: newJoinToken(rootCertificate), manager: newJoinToken(rootCertificate) };
}

/** Signs nodes' certificates, with the root's key or by an external authority. */
export type Signer = Pick<RootCA, "certificate" | "issue">;

/**
 * The authority that signs for this store's cluster. During a rotation it has the next root. An external authority has
 * priority, as in Docker.
 */
export function openClusterCA(store: Store): Signer {
  const cluster = theCluster(store.view());
  const root = issuingRootOf(cluster);
  const urls = externalURLsFor(cluster, root);
  const crossSigned = cluster.rootRotation?.crossSigned ?? "";
  if (urls.length === 0) return openRoot(store, root, crossSigned);
  return new ExternalCA(root, urls, crossSigned);
}

function externalURLsFor({ spec, rootCACertificate }: Cluster, root: string): readonly string[] {
  return externalURLs(spec.caConfig.externalCAs, { root, presentRoot: rootCACertificate });
}

/** The present root's signature for the next one. The root's key is in the store or with an external authority. */
export async function crossSign(store: Store, next: RootCAMaterial, now: number): Promise<string> {
  const cluster = theCluster(store.view());
  const { rootCACertificate } = cluster;
  if (hasKeyOf(store, rootCACertificate)) {
    return await openRoot(store, rootCACertificate).crossSign(next.certificate, now);
  }
  const urls = externalURLsFor(cluster, rootCACertificate);
  if (next.key === "" || urls.length === 0) {
    throw new InvalidParameterError(
      "rpc error: code = InvalidArgument desc = rotating from one external CA to a different external CA is not supported",
    );
  }
  return await new ExternalCA(rootCACertificate, urls).crossSign(next);
}

/** The authority with this certificate. Its key has to be in the store. */
export function openRoot(store: Store, certificate: string, intermediate = ""): RootCA {
  const key = keysIn(store).find((each) => isKeyOf(each, certificate));
  if (key === undefined) {
    throw new SystemError("the store has a cluster but not its CA's private key: restore a backup");
  }
  return new RootCA({ certificate, key }, intermediate);
}

/** Adds a key to the stored ones. */
export async function addCAKey(store: Store, key: string): Promise<void> {
  const keys = [...new Set([...keysIn(store), key])];
  await store.secrets.set(CA_KEY_SECRET, keys.join(""));
}

/** Removes each key that belongs to no root of the cluster. */
export async function forgetOldCAKeys(store: Store): Promise<void> {
  const cluster = theCluster(store.view());
  const roots = rootsOf(cluster);
  const keys = keysIn(store);
  const kept = keys.filter((key) => roots.some((root) => isKeyOf(key, root)));
  const isExternal = externalURLsFor(cluster, issuingRootOf(cluster)).length > 0;
  if (kept.length < keys.length && (kept.length > 0 || isExternal))
    await store.secrets.set(CA_KEY_SECRET, kept.join(""));
}

function keysIn(store: Store): readonly string[] {
  return (store.secrets.get(CA_KEY_SECRET) ?? "").match(PRIVATE_KEY) ?? [];
}

/** Whether the managers have this root's key. Otherwise an external authority has it. */
export function hasKeyOf(store: Store, certificate: string): boolean {
  return keysIn(store).some((key) => isKeyOf(key, certificate));
}

function isKeyOf(key: string, certificate: string): boolean {
  return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
}

/** The roots that members trust. During a rotation there are two. */
export function rootsOf({ rootCACertificate, rootRotation }: Cluster): readonly string[] {
  return rootRotation === undefined
    ? [rootCACertificate]
    : [rootCACertificate, rootRotation.certificate];
}

/** The root that members' certificates should come from. */
export function issuingRootOf({ rootCACertificate, rootRotation }: Cluster): string {
  return rootRotation?.certificate ?? rootCACertificate;
}

/** The first manager's certificate. Other nodes get theirs by join token. */
export async function createManagerCertificates(init: {
  readonly rootCA: Signer;
  readonly nodeID: NodeID;
  readonly clusterID: ClusterID;
  readonly directory: string;
  readonly validityMs: number;
  readonly clock: Clock;
}): Promise<NodeCertificates> {
  const { key, request } = newKeyAndRequest();
  const certificate = await init.rootCA.issue({
    request: await verifyRequest(request),
    identity: { nodeID: init.nodeID, clusterID: init.clusterID, role: "manager" },
    validityMs: init.validityMs,
    now: init.clock.now(),
  });
  const rootCertificate = init.rootCA.certificate;
  return await NodeCertificates.create(init.directory, { key, certificate, rootCertificate });
}

/**
 * Renews this manager's certificate that is not valid, as after a long time off or with a wrong clock. Managers accept no
 * invalid certificate, so this one asks the cluster's CA directly.
 */
export async function renewManager(
  store: Store,
  certificates: NodeCertificates,
  clock: Clock,
): Promise<void> {
  const { key, request } = newKeyAndRequest();
  const certificate = await openClusterCA(store).issue({
    request: await verifyRequest(request),
    identity: certificates.identity,
    validityMs: nodeValidityMs(theCluster(store.view())),
    now: clock.now(),
  });
  await certificates.renew(key, certificate);
  certificates.trust(rootsOf(theCluster(store.view())).join(""));
}

/** Replaces the role's join token. */
export async function rotateJoinToken(store: Store, role: NodeRole): Promise<void> {
  await store.update((tx) => {
    const cluster = theCluster(tx);
    const token = newJoinToken(cluster.rootCACertificate);
    tx.put("cluster", { ...cluster, joinTokens: { ...cluster.joinTokens, [role]: token } });
  });
}

/** The validity of nodes' certificates in this cluster. */
export function nodeValidityMs(cluster: Cluster): number {
  return Math.max(millisecondsOf(cluster.spec.caConfig.nodeCertExpiry), NODE_VALIDITY_MS_MIN);
}

export function theCluster(snapshot: Snapshot): Cluster {
  const [cluster] = snapshot.list("cluster");
  if (cluster === undefined) throw new SystemError("the store has no cluster");
  return cluster;
}
