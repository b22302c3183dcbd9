/** WireGuard's devices, routes and rules on this host. */

import { randomBytes, randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { isOfIPv6, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { changeNetwork } from "../../../kernel/routes/change-network.ts";
import { listLinks, listNetwork } from "../../../kernel/routes/list-network.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import type { AddressedLink, Link } from "../../../kernel/routes/network-objects.ts";
import { inNetworkNamespace, OWN_NAMESPACE } from "../../../kernel/system/netns.ts";
import type { PeerChange, WireGuardDevice } from "../../../kernel/wireguard/wireguard-messages.ts";
import { WireGuardSocket } from "../../../kernel/wireguard/wireguard-socket.ts";
import { MTU_ETHERNET } from "../../../shared/cluster/networks/network-constants.ts";
import { ROUTE_PROTOCOL } from "../../../shared/mesh/kernel-names.ts";
import { encryptionOverhead, keyNamespacePath } from "../desired/encrypted-underlay.ts";
import { ensureKeyNamespace, hasKeyNamespace, removeKeyNamespace } from "../host/key-namespace.ts";
import type { Drift } from "../plan/drifts.ts";
import { driftsOf } from "../plan/drifts.ts";
import { PORT_MIN, SHARED_PORT_TABLE, sharedPortRules } from "./shared-port.ts";
import type { KeyState } from "./wanted-keys.ts";

/** Reads and changes WireGuard's devices, routes and rules in this host's kernel. */
export interface KeyKernel {
  /**
   * Public keys by generation, without any change except that the kernel loads its module. Rejects with
   * MissingWireGuardError without WireGuard.
   */
  keys(): Promise<ReadonlyMap<number, string>>;
  /**
   * Creates the namespace, gives it this node's address, and fits the devices to the uplink's MTU. Resolves with the
   * devices and routes. Throws MissingWireGuardError without WireGuard.
   */
  read(address: string): Promise<KeyState>;
  /** Makes a device with a new private key, which exists only in the kernel. */
  addDevice(generation: number, address: string): Promise<void>;
  deleteDevice(generation: number): Promise<void>;
  changePeers(generation: number, peers: readonly PeerChange[]): Promise<void>;
  /** Undefined removes the route. */
  changeRoutes(routes: readonly RouteChange[]): Promise<void>;
  /** Passes WireGuard's messages from the tunnels' port to these devices. Resolves with the differences before. */
  sharePort(port: number, devices: Iterable<WireGuardDevice>): Promise<readonly Drift[]>;
  /** Removes everything. */
  reset(): Promise<void>;
}

export type RouteChange = readonly [address: string, generation: number | undefined];

const DEVICE = /^key(\d+)$/;
const PORT_MAX = 65_535;
/** Attempts to find a port that no other program has. */
const PORTS_TRIED_MAX = 16;
const PRIVATE_KEY_BYTES = 32;

/** `uplinkMTU`: undefined until the first mesh is applied. Existing devices keep their MTU meanwhile. */
export function openKeyKernel(nft: Nft, uplinkMTU: () => number | undefined): KeyKernel {
  return {
    async keys() {
      const isOurs = hasKeyNamespace();
      using socket = new WireGuardSocket(isOurs ? keyNamespacePath() : OWN_NAMESPACE);
      const links = isOurs ? await listLinks(keyNamespacePath()) : [];
      return new Map(
        links
          .filter((link) => !isUnfinished(link))
          .flatMap(({ name }) => generationOf(name) ?? [])
          .map((of) => [of, socket.device(deviceOf(of)).publicKey]),
      );
    },

    async read(address) {
      await ensureKeyNamespace();
      using socket = new WireGuardSocket(keyNamespacePath());
      const found = await listNetwork(ROUTE_PROTOCOL, keyNamespacePath());
      const links = found.links.filter((link) => !isUnfinished(link));
      await change([
        ...found.links.filter(isUnfinished).map(({ name }) => deletionOf(name)),
        ...addressChanges(links, address),
        ...mtuChanges(links, address, uplinkMTU()),
      ]);
      // A node may send with its old key while this one sends with the new key.
      inNetworkNamespace(keyNamespacePath(), allowBothDevices);
      const generations = links.flatMap(({ name }) => generationOf(name) ?? []);
      return {
        devices: new Map(generations.map((of) => [of, socket.device(deviceOf(of))])),
        routes: new Map(
          found.routes.flatMap(({ destination, device }) => {
            const of = generationOf(device);
            const isOfFamily = isOfIPv6(destination) === isOfIPv6(address);
            return of !== undefined && isOfFamily ? [[destination, of] as const] : [];
          }),
        ),
      };
    },

    async addDevice(generation, address) {
      const name = deviceOf(generation);
      const mtu = (uplinkMTU() ?? MTU_ETHERNET) - encryptionOverhead(address);
      await change([
        { kind: "link.add", name, type: { kind: "wireguard" }, underlay: OWN_NAMESPACE },
      ]);
      const privateKey = randomBytes(PRIVATE_KEY_BYTES);
      try {
        using socket = new WireGuardSocket(keyNamespacePath());
        await socket.change(name, { privateKey });
        for (let tried = 1; ; tried++) {
          await socket.change(name, { listenPort: portLike(generation) });
          try {
            await change([{ kind: "link.set", name, mtu, up: true }]);
            return;
          } catch (error) {
            // Another program may have this port.
            if (tried === PORTS_TRIED_MAX) throw error;
          }
        }
      } catch (error) {
        await change([deletionOf(name)]);
        throw error;
      } finally {
        privateKey.fill(0);
      }
    },

    async deleteDevice(generation) {
      await change([deletionOf(deviceOf(generation))]);
    },

    async changePeers(generation, peers) {
      using socket = new WireGuardSocket(keyNamespacePath());
      await socket.change(deviceOf(generation), { peers });
    },

    async changeRoutes(routes) {
      await change(routes.map(routeChange));
    },

    async sharePort(port, devices) {
      const found = await nft.list(`table ${SHARED_PORT_TABLE}`);
      const actual: Ruleset =
        found === undefined ? new Map() : new Map([[SHARED_PORT_TABLE, decodeTable(found)]]);
      const ports = Array.from(devices, ({ listenPort }) => listenPort);
      const transaction = planTransaction(actual, sharedPortRules(port, ports));
      await commit(nft, transaction);
      return driftsOf({ additions: [], transaction, removals: [] });
    },

    async reset() {
      await removeKeyNamespace();
      const found = await nft.list(`table ${SHARED_PORT_TABLE}`);
      if (found !== undefined) await nft.run(`delete table ${SHARED_PORT_TABLE}`);
    },
  };
}

/**
 * Whether a daemon was killed while it made this device. The device may have no key or port, because `addDevice` turns it
 * on last.
 */
function isUnfinished({ name, up }: Link): boolean {
  return generationOf(name) !== undefined && !up;
}

/** The VXLAN tunnels in the namespace use this node's address. The namespace has no other address. */
function addressChanges(
  links: readonly AddressedLink[],
  address: string,
): readonly NetworkChange[] {
  const device = "lo";
  const { addresses = [], up } = links.find(({ name }) => name === device) ?? {};
  if (up && addresses.map(withoutPrefixLength).includes(address)) return [];
  return [
    ...addresses.map((old) => ({ kind: "address.delete", device, address: old }) as const),
    { kind: "address.replace", device, address },
    { kind: "link.set", name: device, up: true },
  ];
}

function mtuChanges(
  links: readonly Link[],
  address: string,
  uplinkMTU: number | undefined,
): readonly NetworkChange[] {
  if (uplinkMTU === undefined) return [];
  const mtu = uplinkMTU - encryptionOverhead(address);
  return links
    .filter((link) => generationOf(link.name) !== undefined && link.mtu !== mtu)
    .map(({ name }) => ({ kind: "link.set", name, mtu }));
}

function routeChange([destination, generation]: RouteChange): NetworkChange {
  const route = { table: "main", destination };
  const protocol = ROUTE_PROTOCOL;
  return generation === undefined
    ? { kind: "route.delete", route, protocol }
    : { kind: "route.replace", route: { ...route, device: deviceOf(generation) }, protocol };
}

function deletionOf(name: string): NetworkChange {
  return { kind: "link.delete", name };
}

function change(changes: readonly NetworkChange[]): Promise<void> {
  return changeNetwork(changes, keyNamespacePath());
}

/** Strict reverse-path filtering would accept packets only from the device that this node sends to. */
function allowBothDevices(): void {
  for (const which of ["all", "default"]) {
    writeFileSync(`/proc/sys/net/ipv4/conf/${which}/rp_filter`, "0");
  }
}

function deviceOf(generation: number): string {
  return `key${generation}`;
}

function generationOf(name: string): number | undefined {
  const [, digits] = DEVICE.exec(name) ?? [];
  return digits === undefined ? undefined : Number(digits);
}

/** A random port that is even for an even generation, and odd for an odd one. */
function portLike(generation: number): number {
  const steps = (PORT_MAX - PORT_MIN + 1) / 2;
  return PORT_MIN + 2 * randomInt(steps) + (generation % 2);
}
