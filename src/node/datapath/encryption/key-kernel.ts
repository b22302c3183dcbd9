/** WireGuard's devices, routes and rules on this host. */
import { randomBytes, randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { SystemError } from "../../../base/errors.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { isUp, listing, nameOf } from "../../../kernel/routes/listing.ts";
import { inNetworkNamespace, OWN_NAMESPACE } from "../../../kernel/system/netns.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import {
  type JsonObject,
  numberOf,
  objectsOf,
  stringOf,
} from "../../../kernel/system/tool-json.ts";
import type { PeerChange, WireGuardDevice } from "../../../kernel/wireguard/wireguard-messages.ts";
import { WireGuardSocket } from "../../../kernel/wireguard/wireguard-socket.ts";
import { ROUTE_PROTOCOL } from "../../../shared/mesh/kernel-names.ts";
import type { Drift } from "../audit/describe.ts";
import { driftsOf } from "../audit/describe.ts";
import { sourceTowards } from "../host/local-address.ts";
import {
  encryptionOverhead,
  ensureKeyNamespace,
  hasKeyNamespace,
  KEY_NAMESPACE,
  keyNamespacePath,
  removeKeyNamespace,
} from "./key-namespace.ts";
import { SHARED_PORT_TABLE, sharedPortRules } from "./shared-port.ts";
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
/** Above the ports that the kernel gives to other programs. */
const PORT_MIN = 61_000;
const PORT_MAX = 65_535;
/** Attempts to find a port that no other program has. */
const PORTS_TRIED_MAX = 16;
const PRIVATE_KEY_BYTES = 32;
const MTU_DEFAULT = 1_500;
export interface KeyKernelComponents {
  readonly nft: Nft;
  readonly run: RunTool;
}

export function openKeyKernel({ nft, run }: KeyKernelComponents): KeyKernel {
  // `ip -n` would also create a mount namespace, which the systemd unit forbids.
  const runInside: RunTool = (tool, args, input) =>
    run("nsenter", [`--net=${keyNamespacePath()}`, "--", tool, ...args], input);
  const change = async (lines: readonly string[]) => {
    if (lines.length === 0) return;
    const input = `${lines.join("\n")}\n`;
    const { status, stderr } = await runInside("ip", ["-batch", "-"], input);
    if (status !== 0) throw new SystemError(`ip refused "${lines[0]}": ${stderr.trim()}`);
  };
  const inside = (...args: readonly string[]) => listing(runInside, "ip", ["-json", ...args]);

  return {
    async keys() {
      const isOurs = hasKeyNamespace();
      using socket = new WireGuardSocket(isOurs ? keyNamespacePath() : OWN_NAMESPACE);
      const links = isOurs ? await inside("address", "show") : [];
      return new Map(
        links
          .filter((link) => !isUnfinished(link))
          .flatMap((link) => generationOf(nameOf(link)) ?? [])
          .map((of) => [of, socket.device(deviceOf(of)).publicKey]),
      );
    },

    async read(address) {
      await ensureKeyNamespace(run);
      using socket = new WireGuardSocket(keyNamespacePath());
      const found = await inside("address", "show");
      const links = found.filter((link) => !isUnfinished(link));
      const mtu = await deviceMTU(run, address);
      await change([
        ...found.filter(isUnfinished).map((link) => `link delete ${nameOf(link)}`),
        ...addressChanges(links, address),
        ...mtuChanges(links, mtu),
      ]);
      // A node may send with its old key while this one sends with the new key.
      inNetworkNamespace(keyNamespacePath(), allowBothDevices);
      const generations = links.flatMap((link) => generationOf(nameOf(link)) ?? []);
      const family = isOfIPv6(address) ? "inet6" : "inet";
      const routes = await inside("-f", family, "route", "show", "proto", `${ROUTE_PROTOCOL}`);
      return {
        devices: new Map(generations.map((of) => [of, socket.device(deviceOf(of))])),
        routes: new Map(
          routes.flatMap((route) => {
            const [to, of] = [stringOf(route, "dst"), generationOf(stringOf(route, "dev") ?? "")];
            return to === undefined || of === undefined ? [] : [[to, of] as const];
          }),
        ),
      };
    },

    async addDevice(generation, address) {
      const name = deviceOf(generation);
      const mtu = await deviceMTU(run, address);
      // A device sends its packets from the namespace where it was made, which is the host's.
      const made = ["link", "add", name, "netns", KEY_NAMESPACE, "type", "wireguard"];
      const { status, stderr } = await run("ip", made);
      if (status !== 0) throw new SystemError(`cannot create ${name}: ${stderr.trim()}`);
      const privateKey = randomBytes(PRIVATE_KEY_BYTES);
      try {
        using socket = new WireGuardSocket(keyNamespacePath());
        await socket.change(name, { privateKey });
        for (let tried = 1; ; tried++) {
          await socket.change(name, { listenPort: portLike(generation) });
          try {
            await change([`link set ${name} mtu ${mtu} up`]);
            return;
          } catch (error) {
            // Another program may have this port.
            if (tried === PORTS_TRIED_MAX) throw error;
          }
        }
      } catch (error) {
        await change([`link delete ${name}`]);
        throw error;
      } finally {
        privateKey.fill(0);
      }
    },

    async deleteDevice(generation) {
      await change([`link delete ${deviceOf(generation)}`]);
    },

    async changePeers(generation, peers) {
      using socket = new WireGuardSocket(keyNamespacePath());
      await socket.change(deviceOf(generation), { peers });
    },

    async changeRoutes(routes) {
      await change(
        routes.map(([address, of]) =>
          of === undefined
            ? `route delete ${address}`
            : `route replace ${address} dev ${deviceOf(of)} proto ${ROUTE_PROTOCOL}`,
        ),
      );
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
      await removeKeyNamespace(run);
      const found = await nft.list(`table ${SHARED_PORT_TABLE}`);
      if (found !== undefined) await nft.run(`delete table ${SHARED_PORT_TABLE}`);
    },
  };
}

/**
 * Whether a daemon was killed while it made this device. The device may have no key or port, because `addDevice` turns it
 * on last.
 */
function isUnfinished(link: JsonObject): boolean {
  return generationOf(nameOf(link)) !== undefined && !isUp(link);
}

/** The VXLAN tunnels in the namespace use this node's address. The namespace has no other address. */
function addressChanges(links: readonly JsonObject[], address: string): readonly string[] {
  const lo = links.find((link) => nameOf(link) === "lo") ?? {};
  const present = objectsOf(lo["addr_info"] ?? [], "addresses").map((one) =>
    stringOf(one, "local"),
  );
  if (present.includes(address) && isUp(lo)) return [];
  return ["address flush dev lo", `address add ${address} dev lo`, "link set lo up"];
}

function mtuChanges(links: readonly JsonObject[], mtu: number): readonly string[] {
  return links
    .filter((link) => generationOf(nameOf(link)) !== undefined && numberOf(link, "mtu") !== mtu)
    .map((link) => `link set ${nameOf(link)} mtu ${mtu}`);
}

/** The MTU of the link with this address, less the overhead. Behind NAT, that of the link which leads to the address. */
async function deviceMTU(run: RunTool, address: string): Promise<number> {
  const own = (await sourceTowards(address)) ?? address;
  const [uplink] = await listing(run, "ip", ["-json", "address", "show", "to", own]);
  return (numberOf(uplink ?? {}, "mtu") ?? MTU_DEFAULT) - encryptionOverhead(address);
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
