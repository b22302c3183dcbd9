/**
 * Attachments of users' own containers to the cluster's networks. A node requests one, the allocator assigns the addresses,
 * and the node gets the answer once it knows the network. Later the node gives the attachment back.
 */

import { isIPv4 } from "node:net";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { present } from "../../base/data/defined.ts";
import { messageWithPlace } from "../../base/error-place.ts";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  UnavailableError,
  WeftError,
} from "../../base/errors.ts";
import { type AttachmentID, type NodeID, newID } from "../../base/ids.ts";
import { withoutPrefixLength } from "../../base/net/ip-address.ts";
import { isLocal } from "../../shared/cluster/networks/network-properties.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Network, Node } from "../../shared/cluster/objects.ts";
import type { Attach, AttachedSchema, Holder } from "../../shared/protocol/gen/weft_pb.ts";
import { encodeNetwork } from "../../shared/protocol/wire/objects.ts";
import { hasEncryption, whyUnableToEncrypt } from "../store/queries/encryption.ts";
import { findNetwork } from "../store/queries/finders.ts";
import type { Snapshot, Store } from "../store/store.ts";

/** Users' containers in the cluster's networks on one node. Further requests are refused. */
const ATTACHMENTS_PER_NODE_MAX = 1_024;
/** Length and number of names and aliases, which DNS has to answer. */
const NAME_LENGTH_MAX = 253;
const ALIASES_MAX = 64;

export type AttachedInit = MessageInitShape<typeof AttachedSchema>;

/** A request that waits for its answer. */
interface Waiting {
  readonly nodeID: string;
  readonly question: number;
}

export class Attachments {
  readonly #store: Store;
  readonly #waiting = new Map<string, Waiting>();

  constructor(store: Store) {
    this.#store = store;
  }

  /** Stores the attachment. Returns a refusal at once; other answers come from `answers`. */
  async ask(nodeID: NodeID, frame: Attach): Promise<AttachedInit | undefined> {
    const { question } = frame;
    const local = this.#localNetwork(frame);
    if (local !== undefined) return local;
    const id = newID<AttachmentID>();
    this.#waiting.set(id, { nodeID, question });
    try {
      await this.#store.update((tx) => {
        const network = attachableNetwork(tx, frame.network);
        refuseUnencryptedNode(tx.get("node", nodeID), network);
        checkNames(frame);
        const own = tx.list("attachment").filter((each) => each.nodeID === nodeID);
        if (own.length >= ATTACHMENTS_PER_NODE_MAX) {
          throw new UnavailableError(
            "too many containers of this node are attached to networks: remove some, as stopped ones count ('docker container prune')",
          );
        }
        tx.put("attachment", {
          id,
          nodeID,
          networkID: network.id,
          addresses: [],
          containerName: frame.containerName,
          aliases: frame.aliases,
          ...present({ wanted: frame.address }),
        });
      });
      return undefined;
    } catch (error) {
      this.#waiting.delete(id);
      return refusal(question, error);
    }
  }

  /** The answer for a network without addresses of the cluster. Undefined for any other. */
  #localNetwork({ question, network: reference }: Attach): AttachedInit | undefined {
    try {
      const network = attachableNetwork(this.#store.view(), reference);
      if (!isLocal(network)) return undefined;
      const { id: networkId, spec } = network;
      const localNetwork = encodeNetwork(network);
      return { question, networkId, networkName: spec.name, localNetwork };
    } catch {
      // The other path has the same checks.
      return undefined;
    }
  }

  /** The finished answers for this node. */
  answers(snapshot: Snapshot, nodeID: string): readonly AttachedInit[] {
    return [...this.#waiting].flatMap(([id, waiting]) => {
      if (waiting.nodeID !== nodeID) return [];
      const attachment = snapshot.get("attachment", id);
      const network = attachment && snapshot.get("network", attachment.networkID);
      const { question } = waiting;
      if (attachment === undefined || network === undefined) {
        // The transaction is not done yet, or the network was removed meanwhile.
        return attachment === undefined ? [] : this.#refuse(id, question, "the network is gone");
      }
      if (attachment.err !== undefined) return this.#refuse(id, question, attachment.err);
      if (attachment.addresses.length === 0) return [];
      this.#waiting.delete(id);
      const addresses = attachment.addresses.map(withoutPrefixLength);
      const networkName = network.spec.name;
      return [{ question, attachmentId: id, networkId: network.id, networkName, addresses }];
    });
  }

  /** Removes attachments of this node. Others are ignored. */
  async release(nodeID: string, ids: readonly string[]): Promise<void> {
    await this.#store.update((tx) => {
      for (const id of ids.slice(0, ATTACHMENTS_PER_NODE_MAX)) {
        if (tx.get("attachment", id)?.nodeID === nodeID) tx.delete("attachment", id);
      }
    });
  }

  /** Updates the names of the attachment's container. Invalid names are ignored. */
  async noteHolder(nodeID: string, holder: Holder): Promise<void> {
    const { attachmentId, containerName, containerId: containerID } = holder;
    const isName = (name: string) => name !== "" && name.length <= NAME_LENGTH_MAX;
    if (!isName(containerName) || !isName(containerID)) return;
    await this.#store.update((tx) => {
      const attachment = tx.get("attachment", attachmentId);
      if (attachment?.nodeID !== nodeID) return;
      tx.put("attachment", { ...attachment, containerName, containerID });
    });
  }

  /**
   * The session is over, so its requests get no answer. The node gives back an attachment that is assigned all the same.
   */
  forgetQuestions(nodeID: string): void {
    for (const [id, waiting] of this.#waiting) {
      if (waiting.nodeID === nodeID) this.#waiting.delete(id);
    }
  }

  /** The node is no member any more. */
  async releaseAll(nodeID: string): Promise<void> {
    this.forgetQuestions(nodeID);
    await this.#store.update((tx) => {
      for (const attachment of tx.list("attachment")) {
        if (attachment.nodeID === nodeID) tx.delete("attachment", attachment.id);
      }
    });
  }

  /** Removes attachments of former members, which remain if a manager ends while a node leaves. */
  async releaseOrphans(): Promise<void> {
    await this.#store.update((tx) => {
      for (const { id, nodeID } of tx.list("attachment")) {
        const node = tx.get("node", nodeID);
        if (node === undefined || nodeStateOf(node).kind === "left") tx.delete("attachment", id);
      }
    });
  }

  #refuse(id: string, question: number, reason: string): readonly AttachedInit[] {
    const nodeID = this.#waiting.get(id)?.nodeID ?? "";
    this.#waiting.delete(id);
    // If this fails, the attachment stays until its node finds it unused.
    this.release(nodeID, [id]).catch(() => {});
    return [refusal(question, new ConflictError(reason))];
  }
}

/** Its packets would be dropped. */
function refuseUnencryptedNode(node: Node | undefined, network: Network): void {
  const why = node && hasEncryption(network) ? whyUnableToEncrypt(node) : undefined;
  if (why === undefined) return;
  throw new UnavailableError(`network ${network.spec.name} is encrypted, and this node ${why}`);
}

function attachableNetwork(snapshot: Snapshot, reference: string): Network {
  const network = findNetwork(snapshot, reference);
  if (network.spec.attachable) return network;
  throw new ForbiddenError(
    `rpc error: code = PermissionDenied desc = network ${network.spec.name} not manually attachable`,
  );
}

function checkNames({ containerName, aliases, address }: Attach): void {
  const isBad = [containerName, ...aliases].some((name) => name.length > NAME_LENGTH_MAX);
  if (isBad || aliases.length > ALIASES_MAX) {
    throw new InvalidParameterError(
      "a container's name or alias is too long, or they are too many",
    );
  }
  if (address !== "" && !isIPv4(address)) {
    throw new InvalidParameterError(`invalid IPv4 address: ${address.slice(0, NAME_LENGTH_MAX)}`);
  }
}

function refusal(question: number, error: unknown): AttachedInit {
  const code = error instanceof WeftError ? error.code : "system";
  return { question, err: messageWithPlace(error), code };
}
