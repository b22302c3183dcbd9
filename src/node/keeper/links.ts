/**
 * The host's ends of the tasks' veth pairs. The Engine moves the other end into the container. The host's end
 * answers for the gateway and carries the route to the task.
 */
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import type { Logger } from "../../base/logger.ts";
import { IPV6_MTU_MIN } from "../../shared/mesh/ipv6.ts";
import { TASK_GATEWAY, TASK_GATEWAY6 } from "../../shared/mesh/kernel-names.ts";
import {
  bridgeCommands,
  bridgeName,
  bridgeSettings,
  macOf,
  noLinkLocal,
  portCommands,
  portEntryCommand,
} from "../../shared/mesh/overlay-links.ts";
import { bridgeBatch, ip, ipBatch } from "./ip.ts";
import type { EndpointRecord } from "./keeper-state.ts";
import { type LinkEffect, peerOf } from "./plugin/driver.ts";
import { tunnelMTU } from "./uplink.ts";

const SYSCTL = "/proc/sys";
const CONF = `${SYSCTL}/net/ipv4/conf`;

/** Reads /proc, which shows the current network namespace. /sys shows the one it was mounted in. */
export function linkExists(link: string): boolean {
  return existsSync(`${CONF}/${link}`);
}

export async function applyLinkEffect(effect: LinkEffect): Promise<void> {
  if (effect.kind === "link.create") return createLink(effect);
  if (effect.kind === "port.create") return createPort(effect);
  if (linkExists(effect.link)) await deleteLink(effect.link);
}

/**
 * Creates a veth pair for a routed task.
 *
 * The gateway's address has scope link, so it is never the source for other destinations. The route has scope
 * global, so the host itself uses its own address to reach its tasks. It names the task as its next hop; the
 * datapath's README has the reason.
 *
 * Loose reverse-path filtering and route_localnet are set on this link only: a task's packet may answer a client
 * for which the host's main table has another route, or one at 127.0.0.1.
 */
async function createLink(effect: Extract<LinkEffect, { kind: "link.create" }>): Promise<void> {
  const { link, address, addressIPv6 } = effect;
  const ipv6 = addressIPv6 === undefined ? [] : ipv6Commands(link, addressIPv6);
  // Starting `ip` is most of the cost. A second run is needed only on hosts whose new links have no IPv6.
  const isAtOnce = !linkExists(link) && (await beginsWithIPv6());
  const commands = [
    ...(await pairCommands(effect)),
    `addr replace ${TASK_GATEWAY}/32 dev ${link} scope link`,
    `link set ${link} up`,
    `route replace ${address}/32 via ${address} dev ${link} onlink`,
    ...(isAtOnce ? ipv6 : []),
  ];
  await ipBatch(commands);
  // No packet has passed yet: the other end is down until the Engine has its answer.
  await writeFile(`${CONF}/${link}/rp_filter`, "2");
  await writeFile(`${CONF}/${link}/route_localnet`, "1");
  if (isAtOnce || ipv6.length === 0) return;
  await writeSetting(`net/ipv6/conf/${link}/disable_ipv6`, "0");
  await ipBatch(ipv6);
}

/** Without duplicate address detection, which would delay the first connections by a second. */
function ipv6Commands(link: string, address: string): readonly string[] {
  return [
    `addr replace ${TASK_GATEWAY6}/64 dev ${link} nodad`,
    `route replace ${address}/128 dev ${link}`,
  ];
}

/** Whether new links have IPv6 enabled. */
async function beginsWithIPv6(): Promise<boolean> {
  const setting = `${SYSCTL}/net/ipv6/conf/default/disable_ipv6`;
  return (await readFile(setting, "utf8").catch(() => "")).trim() === "0";
}

/**
 * Creates a container's port on a bridge, and the bridge for the first container. The datapath adds the tunnel
 * to the other nodes. Until then, containers of this host reach each other.
 */
async function createPort(
  effect: Extract<LinkEffect, { kind: "port.create" }>,
  attempt = 1,
): Promise<void> {
  const { link, vni, mac } = effect;
  const bridge = bridgeName(vni);
  const isNew = !linkExists(bridge);
  try {
    if (isNew) await ipBatch(bridgeCommands(bridge));
    for (const [path, value] of isNew ? bridgeSettings(bridge) : [])
      await writeSetting(path, value);
    const made = [...(await pairCommands(effect)), ...portCommands(link, bridge)];
    await ipBatch(made);
    // The port gets no address before its other end is up.
    await writeSetting(...noLinkLocal(link));
    await bridgeBatch([portEntryCommand(link, mac)]);
  } catch (error) {
    // The datapath may have removed or created the bridge at the same moment.
    if (attempt === ATTEMPTS_MAX) throw error;
    await createPort(effect, attempt + 1);
  }
}

/** Creating or removing a bridge takes one step, so one retry after a lost race is enough. */
const ATTEMPTS_MAX = 3;

/** A link without IPv6 has no such settings and needs none. */
async function writeSetting(path: string, value: string): Promise<void> {
  if (existsSync(`${SYSCTL}/${path}`)) await writeFile(`${SYSCTL}/${path}`, value);
}

/** No commands if the pair exists, as when the Engine repeats a call. */
async function pairCommands(
  effect: Exclude<LinkEffect, { kind: "link.delete" }>,
): Promise<readonly string[]> {
  const { kind, link, peer, addressIPv6, mtu, encryptionOverhead = 0 } = effect;
  if (linkExists(link) && linkExists(peer)) return [];
  if (linkExists(link)) await deleteLink(link);
  const fitting = mtu ?? (await tunnelMTU()) - encryptionOverhead;
  // The Engine does not start a container whose link refuses its IPv6 address.
  const bytes = addressIPv6 === undefined ? fitting : Math.max(fitting, IPV6_MTU_MIN);
  // Only the first end can get an index.
  const index = kind === "link.create" ? `index ${lastIndex(peer)} ` : "";
  const mac = kind === "link.create" ? ` address ${gatewayMacOf(effect.address)}` : "";
  return [`link add ${peer} ${index}mtu ${bytes} type veth peer name ${link} mtu ${bytes}${mac}`];
}

/**
 * The task's own MAC address with another prefix. udev replaces a random address, possibly after the task has learned
 * it. The Engine sets the address of the task's end.
 */
function gatewayMacOf(taskAddress: string): string {
  return macOf(taskAddress).replace("02:42", "02:43");
}

/**
 * An index that lists the mesh's interface after all others in the container. Galera and other programs announce the first
 * address that they find, and their peers may be in an overlay network only. Some kernels list interfaces by the index,
 * others by its last byte.
 */
function lastIndex(peer: string): number {
  const unique = Number.parseInt(peer.slice(-INDEX_DIGITS), 16);
  return INDEX_FIRST + unique * 0x100 + 0xff;
}

/** Above the indexes that the kernel gives. */
const INDEX_FIRST = 2 ** 30;
/** Hexadecimal digits of the endpoint's ID. The index has 31 bits. */
const INDEX_DIGITS = 5;

async function deleteLink(link: string): Promise<void> {
  try {
    await ip(["link", "delete", link]);
  } catch (error) {
    // The kernel removes the pair itself when the container's namespace ends.
    if (linkExists(link)) throw error;
  }
}

/**
 * Cleans up after a keeper that was killed. Deletes pairs that no container got, and returns the endpoints whose
 * link is gone. A link that the state does not know, but whose other end is in a container, stays: it is that
 * container's network.
 */
export async function cleanLinks(
  endpoints: ReadonlyMap<string, EndpointRecord>,
  log: Logger,
): Promise<readonly EndpointRecord[]> {
  const known = new Map([...endpoints.values()].map((endpoint) => [endpoint.link, endpoint]));
  for (const link of await ownLinks()) {
    if (known.get(link)?.state === "joined") continue;
    if (linkExists(peerOf(link) ?? "")) {
      await deleteLink(link);
      log.info("deleted a link that no container uses", { link });
    } else {
      log.warn("kept a link that is not in the state", { link });
    }
  }
  return [...endpoints.values()].filter(
    (endpoint) => endpoint.state === "joined" && !linkExists(endpoint.link),
  );
}

async function ownLinks(): Promise<readonly string[]> {
  const table = await readFile("/proc/net/dev", "utf8");
  const names = table.split("\n").map((line) => line.split(":", 1)[0]?.trim() ?? "");
  return names.filter((name) => peerOf(name) !== undefined);
}
