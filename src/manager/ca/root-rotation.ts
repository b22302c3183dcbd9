/**
 * Replaces the cluster's root certificate without an interruption. The old root also signs the next one, and issued
 * certificates include that signature, so nodes that trust either root accept every member. Nodes trust both roots and
 * renew their certificates. When all have done so, the old root and its key are deleted, and the join tokens change,
 * since they contain the root's digest.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import type { Clock, Timer } from "../../base/clock.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { type NodeID, newID } from "../../base/ids.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { newKeyAndRequest } from "../../shared/certificates/certificate-request.ts";
import { certificatesIn } from "../../shared/certificates/pem.ts";
import { type Issuer, isSameIssuer, issuerOf } from "../../shared/certificates/tls-info.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Cluster, ExternalCASpec, Node, RootRotation } from "../../shared/cluster/objects.ts";
import type { Store } from "../store/store.ts";
import {
  addCAKey,
  crossSign,
  forgetOldCAKeys,
  hasKeyOf,
  issuingRootOf,
  newJoinTokens,
  theCluster,
} from "./cluster-ca.ts";
import { ExternalCA, externalURLs } from "./external-ca.ts";
import {
  createRootCA,
  NODE_VALIDITY_MS_MIN,
  type RootCAMaterial,
  verifyRequest,
} from "./root-ca.ts";
import { importParameters } from "./signing-key.ts";

const DAY_MS = 86_400_000;
/** The minimum validity of a user's own root, since the user has to replace it by hand. */
const OWN_ROOT_VALIDITY_MS_MIN = 365 * DAY_MS;
/**
 * A root with less validity left is replaced. All certificates end with their root, and a node may be away for this
 * long.
 */
const ROOT_LEFT_MS_MIN = 90 * DAY_MS;

const NO_EXTERNAL =
  "there must be at least one valid, reachable external CA corresponding to the desired CA certificate";

/** A request of `swarm ca --rotate`. Certificate and key are empty if the cluster should create its own. */
export interface RootChange {
  /** A number that differs from the cluster's requests another root. */
  readonly forceRotate: number;
  /** PEM. */
  readonly signingCACert: string;
  readonly signingCAKey: string;
  /** The authorities after the change. One of them may have the key of the user's certificate. */
  readonly externalCAs?: readonly ExternalCASpec[];
}

/** The rotation after a change of the root, if any. */
export type RotationPlan = Pick<Cluster, "rootRotation">;

/** The cluster's rotation after the change. The new key is durable when this resolves. */
async function planRotation(store: Store, clock: Clock, change: RootChange): Promise<RotationPlan> {
  const cluster = theCluster(store.view());
  const { rootRotation } = cluster;
  const unchanged = rootRotation === undefined ? {} : { rootRotation };
  if (change.signingCACert !== "" || change.signingCAKey !== "") {
    const material = ownRoot(change, clock.now());
    // The requested root is the present one, so the rotation is cancelled.
    if (material.certificate === cluster.rootCACertificate) return {};
    if (material.certificate === rootRotation?.certificate) return unchanged;
    refuseSameKey(material, cluster);
    if (material.key === "") await checkExternal(material.certificate, change, cluster, clock);
    return { rootRotation: await rotationTo(material, store, clock) };
  }
  if (change.forceRotate === (cluster.spec.caConfig.forceRotate ?? 0)) return unchanged;
  const material = await createRootCA(clock.now());
  return { rootRotation: await rotationTo(material, store, clock) };
}

async function rotationTo(
  material: RootCAMaterial,
  store: Store,
  clock: Clock,
): Promise<RootRotation> {
  // The present root signs, also during another rotation, since all members trust it.
  const crossSigned = await crossSign(store, material, clock.now());
  if (material.key !== "") await addCAKey(store, material.key);
  return { certificate: material.certificate, crossSigned };
}

/** Requests a trial certificate, because nodes could not renew theirs without the authority. */
async function checkExternal(
  root: string,
  { externalCAs }: RootChange,
  { id, rootCACertificate }: Cluster,
  clock: Clock,
): Promise<void> {
  const urls = externalURLs(externalCAs, { root, presentRoot: rootCACertificate });
  if (urls.length === 0) throw invalid(NO_EXTERNAL);
  const identity = { nodeID: newID<NodeID>(), clusterID: id, role: "worker" } as const;
  const request = await verifyRequest(newKeyAndRequest().request);
  const init = { request, identity, validityMs: NODE_VALIDITY_MS_MIN, now: clock.now() };
  await new ExternalCA(root, urls).issue(init).catch((error: unknown) => {
    throw invalid(`${NO_EXTERNAL}: ${messageOf(error)}`, error);
  });
}

/** A user's own root, after it has been checked. */
function ownRoot({ signingCACert, signingCAKey }: RootChange, now: number): RootCAMaterial {
  if (signingCACert === "") {
    throw invalid("if a signing CA key is provided, the signing CA cert must also be provided");
  }
  const [certificate, ...others] = certificatesIn(signingCACert.replaceAll("\r\n", "\n"));
  if (certificate === undefined) {
    throw invalid(
      `invalid root certificates: {"code":1003,"message":"Failed to parse certificate"}`,
    );
  }
  if (others.length > 0) {
    throw invalid("the desired CA certificate cannot contain multiple certificates");
  }
  const root = parsed(certificate);
  if (!root.ca) throw invalid("the desired CA certificate is no certificate authority's");
  if (Date.parse(root.validTo) < now + OWN_ROOT_VALIDITY_MS_MIN) {
    throw invalid("CA certificate expires too soon");
  }
  // An external authority has the key.
  if (signingCAKey === "") return { certificate, key: "" };
  const key = ownKey(signingCAKey);
  if (!root.checkPrivateKey(key)) throw invalid("certificate key mismatch");
  return { certificate, key: key.export({ format: "pem", type: "pkcs8" }).toString() };
}

function ownKey(pem: string): KeyObject {
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch (cause) {
    throw invalid("malformed private key", cause);
  }
  try {
    importParameters(key);
    return key;
  } catch (cause) {
    throw invalid(messageOf(cause), cause);
  }
}

function parsed(certificate: string): X509Certificate {
  try {
    const root = new X509Certificate(certificate);
    if (root.verify(root.publicKey)) return root;
  } catch (cause) {
    throw invalid("could not parse the desired CA certificate", cause);
  }
  throw invalid("the desired CA certificate is not signed by itself");
}

/** With the same key in both roots, certificate chains would be ambiguous. */
function refuseSameKey({ certificate }: RootCAMaterial, { rootCACertificate }: Cluster): void {
  const [next, present] = [issuerOf(certificate), issuerOf(rootCACertificate)];
  if (next.certIssuerPublicKey !== present.certIssuerPublicKey) return;
  throw invalid("Cannot update to a cert with an identical key");
}

function invalid(why: string, cause?: unknown): InvalidParameterError {
  return new InvalidParameterError(`rpc error: code = InvalidArgument desc = ${why}`, { cause });
}

export interface RootRotatorComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Starts rotations, and ends each one when every node has a certificate of the new root. It waits for nodes that are
 * away, and not for nodes that have left.
 */
export class RootRotator implements Startable {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reconciler: Reconciler;
  /**
   * The end of the last change. Changes run one at a time, because a new key belongs to no root until its plan is
   * written, and other changes delete such keys.
   */
  #turn: Promise<unknown> = Promise.resolve();
  #unsubscribe: (() => void) | undefined;
  #timer: Timer | undefined;

  constructor(components: RootRotatorComponents) {
    const { store, clock, log } = components;
    this.#store = store;
    this.#clock = clock;
    this.#log = log;
    this.#reconciler = new Reconciler({
      pass: () => this.#exclusively(() => this.#pass()),
      onError: (error) => log.error("the root rotation does not continue", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      const isConcerned = changes.some(({ kind }) => kind === "node" || kind === "cluster");
      if (isConcerned) this.#reconciler.markDirty();
    });
    this.#checkDaily();
  }

  /** Starts a pass each day, because a root can expire without any other change. */
  #checkDaily(): void {
    this.#reconciler.markDirty();
    this.#timer = this.#clock.timer("root's end", DAY_MS, () => this.#checkDaily());
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#timer?.cancel();
    await this.#reconciler.stop();
    await this.#turn;
  }

  /** Calls `write` with the result of the change. `write` has to check that the cluster has not changed meanwhile. */
  change(asked: RootChange, write: (plan: RotationPlan) => Promise<void>): Promise<void> {
    return this.#exclusively(async () => {
      const plan = await planRotation(this.#store, this.#clock, asked);
      this.#checkSigner(plan, asked);
      await write(plan);
    });
  }

  /** Nodes could never renew their certificates without the key of their root. */
  #checkSigner({ rootRotation }: RotationPlan, { externalCAs }: RootChange): void {
    const { rootCACertificate: presentRoot } = theCluster(this.#store.view());
    const root = rootRotation?.certificate ?? presentRoot;
    if (hasKeyOf(this.#store, root)) return;
    if (externalURLs(externalCAs, { root, presentRoot }).length === 0) throw invalid(NO_EXTERNAL);
  }

  async #pass(): Promise<void> {
    await this.#leaveEndingRoot();
    const before = theCluster(this.#store.view()).rootRotation;
    if (before !== undefined) {
      const isOver = await this.#store.update((tx) => {
        const { rootRotation, ...cluster } = theCluster(tx);
        if (rootRotation === undefined) return false;
        const rootCACertificate = rootRotation.certificate;
        const issuer = issuerOf(rootCACertificate);
        const isTurned = (node: Node) =>
          nodeStateOf(node).kind === "left" || hasTurned(node, rootCACertificate, issuer);
        if (!tx.list("node").every(isTurned)) return false;
        // Docker's CLI waits until each listed node shows the new root.
        const tlsInfo = { ...issuer, trustRoot: rootCACertificate };
        for (const node of tx.list("node").filter((each) => nodeStateOf(each).kind === "left")) {
          const { description } = node;
          if (description !== undefined)
            tx.put("node", { ...node, description: { ...description, tlsInfo } });
        }
        const joinTokens = newJoinTokens(rootCACertificate);
        tx.put("cluster", { ...cluster, rootCACertificate, joinTokens });
        return true;
      });
      if (isOver) this.#log.info("every node has a certificate from the new root", {});
    }
    // Also deletes the key of a failed change.
    await forgetOldCAKeys(this.#store);
  }

  /**
   * Replaces a root that expires soon. A root that has expired stays, because a wrong clock is the more likely cause.
   */
  async #leaveEndingRoot(): Promise<void> {
    const cluster = theCluster(this.#store.view());
    // The user has to replace the root of an external authority.
    if ((cluster.spec.caConfig.externalCAs ?? []).length > 0) return;
    const now = this.#clock.now();
    const { validTo } = new X509Certificate(issuingRootOf(cluster));
    const leftMs = Date.parse(validTo) - now;
    if (leftMs < 0 || leftMs > ROOT_LEFT_MS_MIN) return;
    const next = await createRootCA(now);
    const rootRotation = await rotationTo(next, this.#store, this.#clock);
    await this.#store.update((tx) => tx.put("cluster", { ...theCluster(tx), rootRotation }));
    this.#log.warn("the cluster's root certificate expires soon and is replaced", { validTo });
  }

  #exclusively<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => {});
    return result;
  }
}

/** Whether the node trusts the new root and has a certificate from it. */
function hasTurned({ description }: Node, certificate: string, issuer: Issuer): boolean {
  const tlsInfo = description?.tlsInfo;
  if (tlsInfo === undefined || !isSameIssuer(tlsInfo, issuer)) return false;
  return certificatesIn(tlsInfo.trustRoot).includes(certificate);
}
