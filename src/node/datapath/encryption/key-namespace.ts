/**
 * The network namespace of the encrypted networks' tunnels. Their VXLAN devices are on the host, and send and receive in
 * this namespace, which has no links but WireGuard's. So no packet of an encrypted network can leave the host or arrive
 * unencrypted, whatever the host's rules and routes are, and whether the daemon runs or not.
 */
import { statfsSync } from "node:fs";
import { SystemError } from "../../../base/errors.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { runTool } from "../../../kernel/system/run.ts";

/** As `ip netns` shows it. */
export const KEY_NAMESPACE = "weft-encrypted";
/** The directory of `ip netns`. */
const NAMESPACES = "/run/netns";
/** The type of a namespace's file (linux/magic.h). */
const NSFS_MAGIC = 0x6e736673;

/** IP header, UDP header, and WireGuard's header and authentication tag. */
const OVERHEAD = 60;
const OVERHEAD6 = 80;

/** Bytes that encryption adds to a packet, by the family of the hosts' addresses. */
export function encryptionOverhead(address: string): number {
  return isOfIPv6(address) ? OVERHEAD6 : OVERHEAD;
}

/**
 * The source address of a tunnel's packets. No NAT changes those inside WireGuard, so an encrypted tunnel has the address
 * that peers know. `localAddress`: the host's own address behind NAT.
 */
export function tunnelSource(
  tunnelAddress: string,
  localAddress: string | undefined,
  encrypted: true | undefined,
): string {
  return encrypted === true ? tunnelAddress : (localAddress ?? tunnelAddress);
}

export function keyNamespacePath(): string {
  return `${NAMESPACES}/${KEY_NAMESPACE}`;
}

/** The property of a new tunnel whose packets pass the namespace. Empty for an unencrypted tunnel. */
export function underlayOf(encrypted: true | undefined): { readonly underlay?: string } {
  return encrypted === true ? { underlay: keyNamespacePath() } : {};
}

/** Creates the namespace if it is missing. It stays until the next boot, or until Weft's state is reset. */
export async function ensureKeyNamespace(): Promise<void> {
  if (hasKeyNamespace()) return;
  const add = () => runTool("ip", ["netns", "add", KEY_NAMESPACE]);
  const first = await add();
  // Another part of the daemon may have created it at the same moment.
  if (first.status === 0 || hasKeyNamespace()) return;
  await removeKeyNamespace();
  const { status, stderr } = await add();
  if (status === 0 || hasKeyNamespace()) return;
  throw new SystemError(`cannot create the network namespace ${KEY_NAMESPACE}: ${stderr.trim()}`);
}

/** Its devices disappear with it. */
export async function removeKeyNamespace(): Promise<void> {
  await runTool("ip", ["netns", "delete", KEY_NAMESPACE]);
}

/** An `ip netns add` that was killed leaves an ordinary file, which is no namespace. */
export function hasKeyNamespace(): boolean {
  try {
    return statfsSync(keyNamespacePath()).type === NSFS_MAGIC;
  } catch {
    return false;
  }
}
