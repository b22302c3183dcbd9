/**
 * This node's membership in the gossip. It begins when managers have sent the node's address and the keys, contacts the
 * other members at the managers' addresses, and begins again when this host's address changes.
 */

import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Random } from "../../../base/random.ts";
import { GOSSIP_PORT } from "../../../shared/mesh/gossip-limits.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { Address } from "../../gossip/address.ts";
import { type GossipApplication, GossipNode } from "../../gossip/gossip-node.ts";
import { Keyring } from "../../gossip/keyring.ts";
import { META_BYTES_MAX } from "../../gossip/messages.ts";
import type { Member, MemberChange } from "../../gossip/swim-state.ts";
import type { Timings } from "../../gossip/timings.ts";
import type { Transport } from "../../gossip/transport.ts";
import { SocketTransport } from "../../gossip/transport-socket.ts";

/** An occupied port or a missing address is tried again after this. */
const BIND_RETRY_MS = 5_000;
/** Earlier addresses of this node. A peer with an even older one reports a second host with this name. */
const FORMERLY_MAX = 8;

export interface GossipMemberComponents {
  readonly nodeID: string;
  /** For readers of the members' list. */
  readonly hostname: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly application: GossipApplication;
  /** The membership begins, for the first time or again. */
  readonly onBegin: () => void;
  readonly onChange: (change: MemberChange, member: Member) => void;
  /** The host's address to which a router translates the advertised one. Any address when absent. */
  readonly listenHost?: string | undefined;
  readonly transport?: ((bind: Address) => Transport) | undefined;
  readonly timings?: Timings | undefined;
}

export class GossipMember {
  readonly #components: GossipMemberComponents;
  readonly #log: Logger;
  readonly #loop: Reconciler;
  #node: GossipNode | undefined;
  #keyring: Keyring | undefined;
  #mesh: Mesh | undefined;
  #formerly: readonly Address[] = [];
  /** Why the node does not gossip. Empty if it does. */
  #problem = "";

  constructor(components: GossipMemberComponents) {
    this.#components = components;
    this.#log = components.log;
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => {
        this.#log.debug("the gossip's pass failed", { error });
        this.#onProblem(messageOf(error));
      },
      retryMs: BIND_RETRY_MS,
    });
  }

  async stop(): Promise<void> {
    await this.#loop.stop();
    await this.#node?.stop();
  }

  /** Announces that this node leaves for good, and stops. */
  async leave(): Promise<void> {
    await this.#loop.stop();
    await this.#node?.leave();
    await this.stop();
  }

  /** Undefined while the node does not gossip. */
  get node(): GossipNode | undefined {
    return this.#node;
  }

  get problem(): string {
    return this.#problem;
  }

  setKeys(keys: readonly Uint8Array[]): void {
    const [first, ...others] = keys;
    if (first === undefined) return;
    if (this.#keyring === undefined) this.#keyring = new Keyring(first, others);
    else this.#keyring.replace(first, others);
    this.#loop.markDirty();
  }

  setMesh(mesh: Mesh): void {
    this.#mesh = mesh;
    this.#loop.markDirty();
  }

  async #pass(): Promise<void> {
    const { nodeID } = this.#components;
    const nodes = this.#mesh?.nodes ?? [];
    const host = nodes.find((node) => node.nodeID === nodeID)?.underlayAddress;
    if (this.#keyring === undefined || host === undefined) return;
    if (this.#node !== undefined && this.#node.address.host !== host) {
      this.#log.info("this node's address has changed", { address: host });
      this.#formerly = [this.#node.address, ...this.#formerly].slice(0, FORMERLY_MAX);
      await this.#node.stop();
      this.#node = undefined;
    }
    if (this.#node === undefined) {
      this.#node = await this.#begin(host, this.#keyring);
      this.#components.onBegin();
    }
    const others = nodes.filter((node) => node.nodeID !== nodeID);
    this.#node.updateAddresses(
      new Map(
        others.map((node) => [node.nodeID, { host: node.underlayAddress, port: GOSSIP_PORT }]),
      ),
    );
  }

  async #begin(host: string, keyring: Keyring): Promise<GossipNode> {
    const { listenHost = host } = this.#components;
    const bind = (own: string) => this.#bind(host, { host: own, port: GOSSIP_PORT }, keyring);
    const orElse = (own: string) => (error: unknown) => {
      if (!isNotHere(error)) throw error;
      return bind(own);
    };
    // Behind NAT, the advertised address is not one of this host's.
    const node = await bind(host)
      .catch(orElse(isOfIPv6(listenHost) === isOfIPv6(host) ? listenHost : host))
      .catch(orElse(isOfIPv6(host) ? "::" : "0.0.0.0"));
    this.#problem = "";
    node.on("change", this.#components.onChange);
    return node;
  }

  async #bind(host: string, bind: Address, keyring: Keyring): Promise<GossipNode> {
    const { nodeID, hostname, clock, random, log, application, timings } = this.#components;
    const { transport = (address: Address) => new SocketTransport(address) } = this.#components;
    const node = new GossipNode(
      { transport: transport(bind), clock, random, log },
      {
        node: nodeID,
        advertise: { host, port: GOSSIP_PORT },
        meta: Buffer.from(hostname).subarray(0, META_BYTES_MAX),
        formerly: this.#formerly,
        application,
        keyring,
        ...defined({ timings }),
      },
    );
    await node.start();
    return node;
  }

  /** Logs each reason once. */
  #onProblem(reason: string): void {
    if (reason !== this.#problem) this.#log.warn("this node does not gossip", { reason });
    this.#problem = reason;
  }
}

function isNotHere(error: unknown): boolean {
  const cause =
    error instanceof Error ? (error.cause as NodeJS.ErrnoException | undefined) : undefined;
  return cause?.code === "EADDRNOTAVAIL";
}
