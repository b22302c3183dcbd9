/**
 * Carries out the actions of a container's outdated notes. A note is deleted after its flows, so the next audit finishes
 * whatever a failure or a killed daemon has left.
 */
import { byFamily } from "../../../base/net/ip-address.ts";
import { verdictInContainer } from "../plan/udp-verdict.ts";
import { COMPLETE, elementOf, type FlowNote } from "./flow-notes.ts";
import type { SandboxKernel } from "./sandbox-access.ts";
import { liveEndpoints, notesOfFlows, type OutdatedNote } from "./sandbox-flows.ts";
import { addingNotes, deletingNotes } from "./sandbox-messages.ts";
import type { VirtualIP } from "./virtual-ips.ts";

/** Adds the notes of flows that are older than the rules, and returns them. */
export async function noteEarlierFlows(
  kernel: SandboxKernel,
  virtualIPs: readonly string[],
): Promise<readonly FlowNote[]> {
  const conntrack = await kernel.conntrack();
  const notes = notesOfFlows(await conntrack.destinations(), new Set(virtualIPs));
  await kernel.commit(addingNotes([...notes.map(elementOf), COMPLETE]));
  return notes;
}

/**
 * Finds the container's own TCP connections by their sockets, without a walk. An entry can outlive its socket, so their
 * notes stay for the next audit.
 */
export async function cleanUpAfterChange(
  kernel: SandboxKernel,
  notes: readonly OutdatedNote[],
  wanted: readonly VirtualIP[],
): Promise<void> {
  if (notes.length === 0) return;
  if (notes.some(({ kind }) => kind !== "tcp")) return await cleanUpByWalks(kernel, notes, wanted);
  const sockets = await kernel.tcpSocketsTo(
    notes.map(({ virtualIP }) => virtualIP),
    "open",
  );
  if (sockets.length === 0) return;
  const conntrack = await kernel.conntrack();
  await conntrack.releaseSockets(sockets, endpointsFor("release", notes));
}

export async function cleanUpByWalks(
  kernel: SandboxKernel,
  notes: readonly OutdatedNote[],
  wanted: readonly VirtualIP[],
): Promise<void> {
  if (notes.length === 0) return;
  const early = endpointsFor("forget", notes);
  await kernel.dropUnresolved(early);
  const conntrack = await kernel.conntrack();
  if (notes.some(({ action }) => action === "retire")) {
    const live = liveEndpoints(wanted, notes);
    await conntrack.reviewUDP("all", (flow) => verdictInContainer(flow, live));
  }
  await conntrack.forget(early.map((address) => ({ kind: "unforwarded-to", address })));
  await conntrack.release(endpointsFor("release", notes));
  const done = notes.filter(({ kind }) => kind !== "direct");
  if (done.length > 0) await kernel.commit(deletingNotes(done.map(elementOf)));
}

/** IPv4 comes first, so that a refused IPv6 deletion does not prevent it. */
function endpointsFor(
  action: OutdatedNote["action"],
  notes: readonly OutdatedNote[],
): readonly string[] {
  const endpoints = notes.filter((note) => note.action === action).map(({ endpoint }) => endpoint);
  const { ipv4, ipv6 } = byFamily([...new Set(endpoints)]);
  return [...ipv4, ...ipv6];
}
