/**
 * Users' own containers of this node in the cluster's networks. Before such a container is made, a manager assigns it an
 * address: an attachment. It is given back when no container has the address any more, started or not.
 */

import { type Clock, type Timer } from "../../base/clock.ts";
import { UnavailableError } from "../../base/errors.ts";
import type { NetworkID } from "../../base/ids.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { shortID } from "../../shared/cluster/tasks/task-names.ts";
import { addressesOf, type MeshEndpoint, overlaysOf } from "../../shared/mesh/mesh.ts";
import type {
  AssignedAttachment,
  AttachmentClient,
  AttachmentRequest,
} from "../../shared/protocol/assignment.ts";
import type { Engine } from "../engine/engine.ts";
import { placeholderNetworkOf } from "./engine-networks.ts";
import type { FactReader } from "./facts.ts";

/** The removal of a stopped container causes no event, so its address is free after this at most. */
const CHECK_MS = 10_000;
/** Time for the caller to create the container. After it an unused attachment is given back. */
const SETTLE_MS_MAX = 60_000;

export interface NodeAttachmentsComponents {
  readonly facts: FactReader;
  readonly nodeID: string;
  readonly engine: Engine;
  readonly clock: Clock;
  readonly log: Logger;
}

/** This node's attachments in one network. */
interface LocalAttachments {
  readonly network: { readonly id: NetworkID; readonly name: string; readonly overlay: true };
  readonly containers: readonly MeshEndpoint[];
}

export class NodeAttachments {
  readonly #components: NodeAttachmentsComponents;
  readonly #loop: Reconciler;
  /** Attachments whose container is not created yet. */
  readonly #unsettled = new Map<string, Timer>();
  /** Requests without an answer. The mesh may bring the attachment before the answer. */
  #openRequests = 0;
  /** Attachments from before the open requests. Newer ones may belong to such a request and are kept. */
  #known: ReadonlySet<string> = new Set();
  #client: AttachmentClient | undefined;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(components: NodeAttachmentsComponents) {
    this.#components = components;
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => components.log.debug("attached containers are not checked", { error }),
    });
    components.facts.watch(["mesh", "endpoints", "engineContact"], () => this.markDirty());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const timer of this.#unsettled.values()) timer.cancel();
    await this.#loop.stop();
  }

  /** The session, through which managers are asked. */
  setClient(client: AttachmentClient): void {
    this.#client = client;
  }

  /** A container may have come or gone. */
  markDirty(): void {
    this.#loop.markDirty();
  }

  idle(): Promise<void> {
    return this.#loop.idle();
  }

  /** Gets an address for a container and makes sure that the network is on the Engine. Call `settle` afterwards. */
  async attach(request: AttachmentRequest): Promise<AssignedAttachment> {
    const { facts, engine } = this.#components;
    if (this.#client === undefined) throw new UnavailableError("no manager is in reach");
    const assigned = await this.#request(this.#client, request);
    const { localNetwork } = assigned;
    if (localNetwork !== undefined) {
      await engine.ensureLocalNetwork(localNetwork);
      return assigned;
    }
    const id = assigned.networkID as NetworkID;
    const attachment = { id, name: assigned.networkName, overlay: true } as const;
    const network = placeholderNetworkOf(facts.now.mesh, attachment, false);
    try {
      if (network === undefined) {
        throw new UnavailableError(`network ${assigned.networkName} is not known here yet`);
      }
      await engine.ensureNetwork(network);
    } catch (error) {
      this.settle(assigned.attachmentID);
      throw error;
    }
    return assigned;
  }

  async #request(
    client: AttachmentClient,
    request: AttachmentRequest,
  ): Promise<AssignedAttachment> {
    this.#openRequests += 1;
    try {
      const assigned = await client.attach(request);
      const { attachmentID } = assigned;
      if (assigned.localNetwork !== undefined) return assigned;
      const timer = this.#components.clock.timer("attachment", SETTLE_MS_MAX, () =>
        this.settle(attachmentID),
      );
      this.#unsettled.set(attachmentID, timer);
      return assigned;
    } finally {
      this.#openRequests -= 1;
      this.markDirty();
    }
  }

  /** The container is created, or will never be. From now on the attachment lasts as long as its container. */
  settle(attachmentID: string): void {
    this.#unsettled.get(attachmentID)?.cancel();
    this.#unsettled.delete(attachmentID);
    this.markDirty();
  }

  /** The network's name on this node's Engine. Undefined for a network that is not the cluster's, or not on this node. */
  localName(reference: string): string | undefined {
    const { mesh } = this.#components.facts.now;
    const networks = mesh === undefined ? [] : overlaysOf(mesh);
    const found =
      networks.find(({ networkID, name }) => networkID === reference || name === reference) ??
      networks.find(({ networkID }) => reference !== "" && networkID.startsWith(reference));
    return found?.name;
  }

  async #pass(): Promise<void> {
    this.#timer?.cancel();
    const local = this.#local();
    if (local.length === 0) return;
    this.#armTimer();
    // Read before the Engine answers: its answer may lack a container that is created meanwhile.
    const unsettled = new Set(this.#unsettled.keys());
    const ids = local.flatMap(({ containers }) => containers.map(({ taskID }) => taskID));
    if (this.#openRequests === 0) this.#known = new Set(ids);
    const known = this.#known;
    const unused: string[] = [];
    for (const attachments of local) {
      const missing = await this.#check(attachments);
      unused.push(...missing.filter((id) => known.has(id) && !unsettled.has(id)));
    }
    if (unused.length > 0) this.#client?.detach(unused);
  }

  #local(): readonly LocalAttachments[] {
    const { facts, nodeID } = this.#components;
    const { nodes = [], networks = [] } = facts.now.mesh ?? {};
    const self = nodes.find((node) => node.nodeID === nodeID)?.index;
    return networks
      .map(({ name, networkID, containers }) => ({
        network: { id: networkID as NetworkID, name, overlay: true as const },
        containers: containers.filter(({ nodeIndex }) => nodeIndex === self),
      }))
      .filter(({ containers }) => containers.length > 0);
  }

  /** Reports containers that managers know by another name, and resolves with attachments that have no container. */
  async #check({ network, containers }: LocalAttachments): Promise<readonly string[]> {
    const { facts, engine } = this.#components;
    const byAddress = await engine.addressesIn(network.name);
    if (this.#stopped) return [];
    // The network may have been pruned while its containers were stopped. They need it to start again.
    const wanted = placeholderNetworkOf(facts.now.mesh, network, false);
    if (wanted !== undefined && byAddress.size > 0) await engine.ensureNetwork(wanted);
    return containers.flatMap((endpoint) => {
      const { taskID, taskName, aliases = [] } = endpoint;
      const [container] = addressesOf(endpoint).flatMap((address) => byAddress.get(address) ?? []);
      if (container === undefined) return [taskID];
      const isKnown =
        container.name === taskName && aliases.includes(shortID(container.containerID));
      if (!isKnown) this.#client?.reportContainer(taskID, container);
      return [];
    });
  }

  #armTimer(): void {
    if (this.#stopped) return;
    const { clock } = this.#components;
    this.#timer = clock.timer("attachments", CHECK_MS, () => this.markDirty());
  }
}
