/**
 * Resets a container's connections to the own address of a lost task, as from `dnsrr` or `tasks.NAME`. A task on a dead
 * host closes nothing, and its clients would wait for good.
 */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { tunnelName } from "../../../shared/mesh/overlay-links.ts";
import type { OverlayOnHost } from "./desired-links.ts";
import { elementOf, FORWARDING } from "./flow-notes.ts";
import type { OverlayCommand } from "./overlay-command.ts";
import { wordsOf } from "./overlay-state.ts";
import type { SandboxKernel } from "./sandbox-access.ts";
import { directNote } from "./sandbox-flows.ts";
import { addingNotes, elementLookup } from "./sandbox-messages.ts";
import { lostSet } from "./sandbox-rules.ts";

/** The addresses that the host's tunnels stop leading to, by the namespace of each container in their network. */
export function lostAddresses(
  removals: readonly OverlayCommand[],
  networks: readonly OverlayOnHost[],
): ReadonlyMap<string, readonly string[]> {
  const neighbours = removals.flatMap((one) =>
    one.kind === "neighbour.delete" ? [wordsOf(one.key)] : [],
  );
  const byTunnel = Map.groupBy(neighbours, ([tunnel]) => tunnel);
  const lost = new Map<string, readonly string[]>();
  for (const { vni, links } of byTunnel.size === 0 ? [] : networks) {
    const addresses = byTunnel.get(tunnelName(vni))?.map(([, address]) => address);
    if (addresses === undefined) continue;
    for (const { sandbox } of links) lost.set(sandbox, addresses.concat(lost.get(sandbox) ?? []));
  }
  return lost;
}

export async function resetClientsOf(
  kernel: SandboxKernel,
  lost: readonly string[],
): Promise<void> {
  const used = usedAmong(kernel, lost);
  if (used.length === 0) return;
  // The rules cannot refuse a SYN, because it may be meant for the address' next task.
  await kernel.abortConnectsTo(used);
  const sockets = await kernel.tcpSocketsTo(used, "receiving");
  const isForwarding = kernel.has(elementLookup(FORWARDING));
  if (sockets.length === 0 && !isForwarding) return;
  const elements = used.map((key) => ({ set: lostSet(isOfIPv6(key) ? "ip6" : "ip"), key }));
  await kernel.commit(addingNotes(elements));
  const conntrack = await kernel.conntrack();
  await conntrack.resetSockets(sockets);
  if (isForwarding) await conntrack.releaseDirect(used);
}

/**
 * Deletes the container's ARP entries of the lost addresses, so that a new `connect` fails within seconds. With an entry,
 * it can hang for two minutes. The tunnel must have lost these neighbours already, or it would answer ARP for them.
 */
export async function makeUnreachable(
  kernel: SandboxKernel,
  lost: readonly string[],
): Promise<void> {
  await kernel.forgetNeighbours(usedAmong(kernel, lost));
}

/** A container that has never used these addresses costs one lookup for each. */
function usedAmong(kernel: SandboxKernel, addresses: readonly string[]): readonly string[] {
  return addresses.filter((address) => kernel.has(elementLookup(elementOf(directNote(address)))));
}
