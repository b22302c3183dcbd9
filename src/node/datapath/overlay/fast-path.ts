/**
 * Manages the fast path of overlay networks. Without it, the bridge carries the same frames at a higher cost. So a
 * failure here is logged but never fails a change.
 */

import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { ReasonCount } from "../../../base/metrics/meters.ts";
import { localPorts, type Offload } from "../offload/offload.ts";
import type { Drift } from "../plan/drifts.ts";
import { fastNetworks, ownEnd } from "./fast-entries.ts";
import { FrameForwarder } from "./frame-forwarder.ts";
import type { OverlayState } from "./overlay-state.ts";

export interface FastPathComponents {
  /** Indexes of those links that exist, by name. */
  readonly indexesOf: (names: Iterable<string>) => ReadonlyMap<string, number>;
  readonly log: Logger;
  /** Passes tunnel packets on, so that they skip the VXLAN devices. Without it the devices handle them. */
  readonly offload?: Offload | undefined;
  /** Throws if this host cannot have such programs. The kernel's own when absent. */
  readonly load?: () => Promise<FrameForwarder>;
}

/** The desired links. */
export interface FastScope {
  /** The networks to change. When absent, all of them, and the programs of their links are checked first. */
  readonly bridges?: ReadonlySet<string>;
  readonly state: OverlayState;
  /** Whether the VXLAN devices have to handle all tunnel packets. */
  readonly tunnelBroken?: boolean;
}

/** Without this node's address, the program neither adds nor removes headers. */
const NO_END = Buffer.alloc(12);

export class FastPath {
  readonly #components: FastPathComponents;
  /** Undefined before the first network, and after a failure. */
  #forwarder: FrameForwarder | undefined;
  /** Whether this host cannot have the program. */
  #isMissing = false;
  /** This node's end of the tunnels, once there was one. */
  #end: Buffer = NO_END;
  /** The last failure. Equal ones are logged once. */
  #failure: string | undefined;

  constructor(components: FastPathComponents) {
    this.#components = components;
  }

  /**
   * Applies the fast paths of these networks, and returns the repaired damage. After a failure, the bridge carries all
   * frames until the next audit.
   */
  async apply(scope: FastScope): Promise<readonly Drift[]> {
    if (this.#isMissing) return [];
    if (this.#forwarder !== undefined) return await this.#tryToBring(this.#forwarder, scope);
    const isForLater = this.#failure !== undefined && scope.bridges !== undefined;
    if (scope.state.ports.size === 0 || isForLater) return [];
    this.#forwarder = await this.#load();
    return this.#forwarder === undefined ? [] : await this.#tryToBring(this.#forwarder, scope);
  }

  /** The frames that have left the programs, by reason. */
  reasons(): readonly ReasonCount[] {
    return this.#forwarder?.reasons() ?? [];
  }

  /** The programs disappear with the links. */
  reset(): void {
    this.#forwarder = undefined;
  }

  async #load(): Promise<FrameForwarder | undefined> {
    const { load = () => FrameForwarder.load(), log, offload } = this.#components;
    try {
      const forwarder = await load();
      offload?.passOverlaysTo(forwarder.fromTunnels);
      return forwarder;
    } catch (error) {
      this.#isMissing = true;
      log.warn("frames of overlay networks take the slower path over the bridges", { error });
      return undefined;
    }
  }

  async #tryToBring(
    forwarder: FrameForwarder,
    { bridges, state, tunnelBroken = false }: FastScope,
  ): Promise<readonly Drift[]> {
    try {
      const indexes = this.#components.indexesOf(state.ports.keys());
      const lost = bridges === undefined ? forwarder.takeLost(indexes) : [];
      this.#end = ownEnd(state, localPorts()) ?? this.#end;
      const needsDevices = tunnelBroken || this.#components.offload?.routesByMark === true;
      forwarder.setOwnEnd(needsDevices ? NO_END : this.#end);
      forwarder.apply(fastNetworks(state, indexes), bridges);
      this.#failure = undefined;
      return lost.map((link) => ({ text: `link ${link} had lost its program of the fast path` }));
    } catch (error) {
      this.#giveUp(forwarder, error);
      return [];
    }
  }

  /** Outdated entries would misdirect frames. Without programs, the bridge carries them. */
  #giveUp(forwarder: FrameForwarder, error: unknown): void {
    this.#forwarder = undefined;
    forwarder.detach();
    const failure = messageOf(error);
    if (failure !== this.#failure) {
      this.#components.log.warn("frames of overlay networks take the slower path for now", {
        error,
      });
    }
    this.#failure = failure;
  }
}
