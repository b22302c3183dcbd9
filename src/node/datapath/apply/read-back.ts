/** Reads Weft's part of the kernel's state, in the form that plans compare. */

import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { HostNft, Nft } from "../../../kernel/nft/nft.ts";
import type { Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import type { NetworkListing } from "../../../kernel/routes/network-objects.ts";
import { readSysctls } from "../../../kernel/system/sysctl.ts";
import {
  LINK,
  NOWHERE6,
  TABLE,
  TABLE_NAME,
  TASK_LINK_PREFIX,
} from "../../../shared/mesh/kernel-names.ts";
import {
  acceptRA,
  disableIPv6,
  SYSCTL_ARP_SENDER,
  SYSCTL_COUNT_FLOWS,
  SYSCTL_IP_FORWARD,
  SYSCTL_IP6_FORWARD,
  SYSCTL_LIBERAL,
  SYSCTL_SCTP_CLOSED,
} from "../desired/host-facts.ts";
import { type KernelState } from "../desired/kernel-state.ts";
import type { NetworkState } from "../desired/network-state.ts";
import { BUCKETS_MAP } from "../desired/rules/sticky-ports.ts";
import { hostNetwork } from "../host/host-network.ts";
import { isUplinkName } from "../host/ipv6-host.ts";
import { decodeNetwork, type NetworkReading } from "../host/read-network.ts";
import { dumpElements, IPV6_NETWORK_SETS } from "./element-dump.ts";
import { readLargeTable } from "./large-table.ts";

/** One of these is large in a large table. */
const LARGEST_SETS = ["hairpin", BUCKETS_MAP];

export interface KernelReading extends Omit<NetworkReading, "state"> {
  readonly state: KernelState;
  /** The listing that the links were decoded from. */
  readonly listing: NetworkListing;
}

export async function readKernel(nft: HostNft): Promise<KernelReading> {
  const [listing, ruleset] = await Promise.all([hostNetwork.list(), readRuleset(nft)]);
  const { state, ...host } = decodeNetwork(listing);
  const sysctls = readSysctls([
    SYSCTL_IP_FORWARD,
    SYSCTL_IP6_FORWARD,
    SYSCTL_COUNT_FLOWS,
    SYSCTL_LIBERAL,
    SYSCTL_SCTP_CLOSED,
    SYSCTL_ARP_SENDER,
    ...[...host.links].filter(isOurs).flatMap(settingsOf),
    ...[...host.links].filter(isUplinkName).map(acceptRA),
  ]);
  const network = { ...state, sysctls };
  return {
    ...host,
    listing,
    state: { ruleset, network, endpoints: endpointsOf(ruleset, network) },
  };
}

async function readRuleset(nft: HostNft): Promise<Ruleset> {
  const main = await readMainTable(nft);
  return new Map(main === undefined ? [] : [[TABLE, main]]);
}

async function readMainTable(nft: HostNft): Promise<Table | undefined> {
  for (const largest of LARGEST_SETS) {
    const large = await readLargeTable(nft, TABLE_NAME, largest);
    if (large !== undefined) return large;
  }
  const table = await readTable(nft, TABLE);
  return table && (await withIPv6Networks(table));
}

/** Asks the kernel for the sets of IPv6 networks, because nftables 0.9.8 lists each shorter prefix as /64. */
async function withIPv6Networks(table: Table): Promise<Table> {
  const sets = new Map(table.sets);
  for (const name of IPV6_NETWORK_SETS) {
    const set = sets.get(name);
    if (set !== undefined && set.elements.size > 0)
      sets.set(name, { ...set, elements: await dumpElements(TABLE_NAME, name) });
  }
  return { ...table, sets };
}

async function readTable(nft: Nft, name: string): Promise<Table | undefined> {
  const listing = await nft.list(`table ${name}`);
  return listing === undefined ? undefined : decodeTable(listing);
}

function isOurs(link: string): boolean {
  return link === LINK || link.startsWith(TASK_LINK_PREFIX);
}

function settingsOf(link: string): string[] {
  return [
    ...(link === LINK
      ? ["rp_filter", "src_valid_mark", "accept_local", "route_localnet", "forwarding"]
      : ["rp_filter", "route_localnet", "forwarding"]
    ).map((name) => `net/ipv4/conf/${link}/${name}`),
    disableIPv6(link),
  ];
}

/**
 * An endpoint is an address with a route, or one in the rules' sets: when a task ends, its link and route are gone. The
 * kernel does not know which ones were draining.
 */
function endpointsOf(ruleset: Ruleset, network: NetworkState): KernelState["endpoints"] {
  const endpoints = new Map<string, "live">();
  for (const { table, via, device, destination } of network.routes.values()) {
    if (table !== "main" || via === NOWHERE6) continue;
    if (via !== undefined || device.startsWith(TASK_LINK_PREFIX))
      endpoints.set(destination, "live");
  }
  const sets = ruleset.get(TABLE)?.sets;
  for (const name of ["hairpin", "hairpin6"]) {
    for (const pair of sets?.get(name)?.elements.keys() ?? []) {
      const address = pair.slice(0, pair.indexOf(" "));
      if (!endpoints.has(address)) endpoints.set(address, "live");
    }
  }
  return endpoints;
}
