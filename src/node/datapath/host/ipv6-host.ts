/** Reads the host's IPv6 settings: whether it has IPv6, forwards it, and accepts router advertisements. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import { LINK, TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";
import { acceptRA, SYSCTL_IP6_FORWARD } from "../desired/host-facts.ts";

export interface IPv6Host {
  /** False if the user has turned IPv6 off. */
  readonly isEnabled: boolean;
  readonly isForwarding: boolean;
  /**
   * Links that accept router advertisements only while the host does not forward. Empty unless the mesh is about to
   * turn forwarding on.
   */
  readonly advertised: readonly string[];
}

const NO_IPV6: IPv6Host = { isEnabled: false, isForwarding: false, advertised: [] };
const CONF = "/proc/sys/net/ipv6/conf";
/** Entries that are no links, and links without a router behind them. */
const NO_UPLINK = new RegExp(
  `^(all|default|lo|${LINK}|${TASK_LINK_PREFIX}.*|wc.*|w[box].*|docker.*|br-.*|veth.*)$`,
);
/** The value of accept_ra for "unless the host forwards". */
const UNLESS_FORWARDING = "1";

/** Whether a router may be behind the link. */
export function isUplinkName(name: string): boolean {
  return !NO_UPLINK.test(name);
}

/** `isToForward`: whether the mesh needs IPv6 forwarding. No router is behind `innerBridges`. */
export async function readIPv6Host(
  isToForward: boolean,
  innerBridges: ReadonlySet<string>,
): Promise<IPv6Host> {
  if (!hostHasIPv6()) return NO_IPV6;
  const isForwarding = readSysctl(SYSCTL_IP6_FORWARD) !== "0";
  const takers = isToForward && !isForwarding ? await linksWithAdvertisements() : [];
  const advertised = takers.filter((link) => !innerBridges.has(link));
  return { isEnabled: true, isForwarding, advertised };
}

/** False for a kernel that was started with `ipv6.disable=1`. It refuses all requests about IPv6. */
export function kernelHasIPv6(): boolean {
  return existsSync(CONF);
}

/** Works without a datapath. A kernel without IPv6 lacks the setting. */
export function hostHasIPv6(): boolean {
  return readSysctl("net/ipv6/conf/all/disable_ipv6") === "0";
}

async function linksWithAdvertisements(): Promise<string[]> {
  const links = (await readdir(CONF)).filter(isUplinkName);
  const read = links.map((link) => [link, readSysctl(acceptRA(link))] as const);
  return read.filter(([, value]) => value === UNLESS_FORWARDING).map(([link]) => link);
}
