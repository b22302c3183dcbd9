/**
 * Decides which keys this node uses with which node. All keys change together, from one generation to the next:
 *
 * 1. Each node makes a device with a new key beside the old one, and the managers send its public key to the others.
 * 2. Two nodes that know each other's new keys shake hands. Then each of them sends with the new keys. Both still receive
 *    with the old ones.
 * 3. When no node sends with its old key any more, the node removes the old device.
 *
 * So no packet is lost. Pure.
 */
import type {
  WireGuardDevice,
  WireGuardPeer,
} from "../../../kernel/wireguard/wireguard-messages.ts";
import type { KeyedNode } from "../../../shared/mesh/tunnel-peers.ts";

export interface EncryptionView {
  /** The generation that all nodes should use. */
  readonly generation: number;
  /** This node's address for tunnel packets. */
  readonly address: string;
  /** The port for tunnel packets on all nodes. */
  readonly port: number;
  readonly others: readonly KeyedNode[];
}

/** The kernel's state. */
export interface KeyState {
  /** By generation. */
  readonly devices: ReadonlyMap<number, WireGuardDevice>;
  /** The generation with which this node sends, by the other node's address. */
  readonly routes: ReadonlyMap<string, number>;
}

export interface WantedKeys {
  /** The peers of each device by public key. Other devices are removed. */
  readonly devices: ReadonlyMap<number, ReadonlyMap<string, WireGuardPeer>>;
  readonly routes: ReadonlyMap<string, number>;
  /** The oldest generation with which this node sends. */
  readonly sendsWith: number;
  /** Whether handshakes or other nodes are still awaited. */
  readonly isWaiting: boolean;
}

/**
 * Keepalive interval of a peer without a handshake. The first packet starts a handshake. WireGuard repeats it for 90 s,
 * and a later keepalive packet starts it again.
 */
const PROBE_S = 25;
/** WireGuard uses no session for longer (REJECT_AFTER_TIME). */
const SESSION_S = 180;

/**
 * Requires the generation's device. `isLate`: the new keys do not wait for nodes whose session with the old keys has
 * expired.
 */
export function wantedKeys(
  view: EncryptionView,
  { devices, routes }: KeyState,
  { nowS, isLate }: { readonly nowS: number; readonly isLate: boolean },
): WantedKeys {
  const { generation, port } = view;
  const others = onePerAddress(view);
  const handshakeOf = ({ keys }: KeyedNode, of: number) =>
    devices.get(of)?.peers.get(keys.get(of) ?? "")?.handshakeAt ?? 0;
  const generationFor = (node: KeyedNode): number | undefined => {
    const common = [generation, generation - 1].filter(
      (of) => devices.has(of) && node.keys.has(of),
    );
    const [newest] = common;
    const present = routes.get(node.address);
    if (newest === undefined || present === undefined || !common.includes(present)) return newest;
    const isIdle = nowS - handshakeOf(node, present) > SESSION_S;
    return handshakeOf(node, newest) > 0 || (isLate && isIdle) ? newest : present;
  };
  const newRoutes = new Map<string, number>();
  let sendsWith = generation;
  for (const node of others) {
    const chosen = generationFor(node);
    if (chosen === undefined) continue;
    newRoutes.set(node.address, chosen);
    if (!node.isDown) sendsWith = Math.min(sendsWith, chosen);
  }
  const isReceiving = (of: number) =>
    others.some((node) => !node.isDown && node.keys.has(of) && node.sendsWith <= of);
  const isKept = (of: number) =>
    of === generation || (of === generation - 1 && (sendsWith === of || isReceiving(of)));
  const kept = [...devices.keys()].filter(isKept);
  const peersOf = (of: number) =>
    new Map(
      others.flatMap((node): [string, WireGuardPeer][] => {
        const { address, keys, isDown } = node;
        const key = keys.get(of);
        if (key === undefined) return [];
        const keepalive = isDown || handshakeOf(node, of) > 0 ? 0 : PROBE_S;
        return [[key, { endpoint: address, port, allowed: address, keepalive }]];
      }),
    );
  const peers = new Map(kept.map((of) => [of, peersOf(of)]));
  const isProbing = [...peers.values()].some((of) =>
    [...of.values()].some(({ keepalive }) => keepalive > 0),
  );
  return { devices: peers, routes: newRoutes, sendsWith, isWaiting: kept.length > 1 || isProbing };
}

/** A host that joined again has its old node's address. The old node is down. */
function onePerAddress({ address, others }: EncryptionView): readonly KeyedNode[] {
  const byAddress = new Map<string, KeyedNode>();
  for (const node of others) {
    if (node.address === address) continue;
    const known = byAddress.get(node.address);
    if (known === undefined || known.isDown) byAddress.set(node.address, node);
  }
  return [...byAddress.values()];
}
