/** Applies the managers' view of the keys to this host's WireGuard devices, one change at a time. */
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import type { Logger } from "../../../base/logger.ts";
import { Serial } from "../../../base/serial.ts";
import type {
  PeerChange,
  WireGuardDevice,
  WireGuardPeer,
} from "../../../kernel/wireguard/wireguard-messages.ts";
import type { EncryptedPeer } from "../../../shared/mesh/tunnel-peers.ts";
import type { Drift } from "../plan/drifts.ts";
import type { KeyKernel, RouteChange } from "./key-kernel.ts";
import { type EncryptionView, type KeyState, wantedKeys } from "./wanted-keys.ts";

/** This node's public keys, for the other nodes. */
export interface OwnKeys {
  readonly keys: readonly { readonly generation: number; readonly publicKey: string }[];
  /** The oldest generation with which this node sends. */
  readonly sendsWith: number;
}

export interface AppliedKeys extends OwnKeys {
  /** Whether to apply the view again soon, because handshakes or other nodes are awaited. */
  readonly isWaiting: boolean;
}

export interface EncryptedTunnelsComponents {
  readonly kernel: KeyKernel;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * After this time, this node sends with the new keys also to nodes that have not answered with them, if their session
 * with the old keys has expired.
 */
const IDLE_NODES_MS_MAX = 30_000;

export class EncryptedTunnels {
  readonly #kernel: KeyKernel;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #changes = new Serial();
  #view: EncryptionView | undefined;
  #applied: AppliedKeys | undefined;
  #onChange = () => {};
  /** When this process first saw the present generation's device. */
  #since = { generation: 0, at: 0 };

  constructor({ kernel, clock, log }: EncryptedTunnelsComponents) {
    this.#kernel = kernel;
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * The keys that the last daemon left in the kernel, which other nodes use. Rejects with MissingWireGuardError if the
   * kernel cannot encrypt.
   */
  left(): Promise<OwnKeys> {
    return this.#changes.run(async () => {
      const found = await this.#kernel.keys();
      const keys = Array.from(found, ([generation, publicKey]) => ({ generation, publicKey }));
      // This node may still send with the oldest ones.
      return { keys, sendsWith: keys.length === 0 ? 0 : Math.min(...found.keys()) };
    });
  }

  /** Rejects with MissingWireGuardError if the kernel cannot encrypt. */
  apply(view: EncryptionView): Promise<AppliedKeys> {
    return this.#changes.run(async () => {
      this.#view = view;
      const { applied } = await this.#apply(view);
      this.#applied = applied;
      return applied;
    });
  }

  /** The tunnels as the kernel has them. */
  peers(): Promise<readonly EncryptedPeer[]> {
    return this.#changes.run(async () => {
      const view = this.#view;
      if (view === undefined || this.#applied === undefined) return [];
      const { devices, routes } = await this.#kernel.read(view.address);
      return view.others.map(({ nodeID, address, isDown, keys }) => {
        const generation = routes.get(address);
        const device = devices.get(generation ?? 0);
        const known = device?.peers.get(keys.get(generation ?? 0) ?? "");
        const { handshakeAt = 0, receivedBytes = 0, sentBytes = 0 } = known ?? {};
        const counters = { handshakeAt, receivedBytes, sentBytes };
        return { nodeID, address, isDown, ...defined({ generation }), ...counters };
      });
    });
  }

  /** Fits the devices to the uplink's MTU, as each `apply` and audit does. */
  followMTU(): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#view !== undefined && this.#applied !== undefined)
        await this.#kernel.read(this.#view.address);
    });
  }

  /** Calls back when an audit finds other keys than the last `apply`. */
  watch(onChange: () => void): void {
    this.#onChange = onChange;
  }

  /** Repairs what another program has changed, such as a firewall that removes all rules. */
  audit(): Promise<readonly Drift[]> {
    return this.#changes.run(async () => {
      // Without a successful `apply` there is nothing to repair.
      if (this.#view === undefined || this.#applied === undefined) return [];
      const { applied, drifts } = await this.#apply(this.#view);
      if (!isDeepStrictEqual(applied, this.#applied)) this.#onChange();
      return drifts;
    });
  }

  /** Removes all keys and devices. Encrypted networks then have no traffic between hosts. */
  reset(): Promise<void> {
    return this.#changes.run(async () => {
      this.#view = undefined;
      this.#applied = undefined;
      await this.#kernel.reset();
    });
  }

  async #apply(view: EncryptionView) {
    const { generation, port } = view;
    const state = await this.#withDevice(view);
    const now = this.#clock.monotonic();
    if (this.#since.generation !== generation) this.#since = { generation, at: now };
    const { devices, routes, sendsWith, isWaiting } = wantedKeys(view, state, {
      nowS: this.#clock.now() / 1_000,
      isLate: now - this.#since.at >= IDLE_NODES_MS_MAX,
    });
    const present = [...state.devices].filter(([of]) => devices.has(of));
    // The rules come first, because the first change of a peer causes a handshake.
    const drifts = await this.#kernel.sharePort(port, new Map(present).values());
    for (const [of, device] of present) {
      const changes = peerChanges(device, devices.get(of) ?? new Map());
      if (changes.length > 0) await this.#kernel.changePeers(of, changes);
    }
    const moved = routeChanges(state.routes, routes);
    if (moved.length > 0) await this.#kernel.changeRoutes(moved);
    for (const of of state.devices.keys()) {
      if (devices.has(of)) continue;
      await this.#kernel.deleteDevice(of);
      this.#log.info("the old keys of encrypted networks are removed", { generation: of });
    }
    const keys = present.map(([of, { publicKey }]) => ({ generation: of, publicKey }));
    return { applied: { keys, sendsWith, isWaiting }, drifts };
  }

  /**
   * Creates the generation's device if it is missing, and returns the kernel's state. The previous generation's device
   * may stay. Others are deleted.
   */
  async #withDevice({ generation, address }: EncryptionView): Promise<KeyState> {
    const state = await this.#kernel.read(address);
    if (state.devices.has(generation)) return state;
    for (const of of state.devices.keys()) {
      if (of !== generation - 1) await this.#kernel.deleteDevice(of);
    }
    await this.#kernel.addDevice(generation, address);
    this.#log.info("made a new key for encrypted networks", { generation });
    return await this.#kernel.read(address);
  }
}

function peerChanges(
  { peers }: WireGuardDevice,
  wanted: ReadonlyMap<string, WireGuardPeer>,
): readonly PeerChange[] {
  const removed = [...peers.keys()].filter((publicKey) => !wanted.has(publicKey));
  return [
    ...removed.map((publicKey) => ({ publicKey, peer: undefined })),
    ...[...wanted].flatMap(([publicKey, peer]): PeerChange[] => {
      const known = peers.get(publicKey);
      // The kernel follows a peer whose packets come from another address, so the endpoint may differ.
      if (known?.allowed !== peer.allowed) return [{ publicKey, peer }];
      const { keepalive } = peer;
      return known.keepalive === keepalive ? [] : [{ publicKey, peer: { keepalive } }];
    }),
  ];
}

function routeChanges(
  present: ReadonlyMap<string, number>,
  wanted: ReadonlyMap<string, number>,
): readonly RouteChange[] {
  const removed = [...present.keys()].filter((address) => !wanted.has(address));
  return [
    ...removed.map((address): RouteChange => [address, undefined]),
    ...[...wanted].filter(([address, of]) => present.get(address) !== of),
  ];
}
