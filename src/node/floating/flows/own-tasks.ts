/** The part of a task's node in a handover: its tasks' flows enter the mesh at the new holder, and replies return there. */
import type { Entry } from "../../../kernel/conntrack/entries.ts";
import {
  listEntries,
  relaxEntries,
  replaceEntries,
} from "../../../kernel/conntrack/entry-table.ts";
import type { Mesh, MeshNode } from "../../../shared/mesh/mesh.ts";
import { macOf } from "../../../shared/mesh/overlay-links.ts";
import { listOfZone } from "./lists.ts";
import type { Handover, MovingFlow } from "./messages.ts";
import { NodeEntries } from "./replacements.ts";
import { LATE_PACKETS_S, MOVE_S } from "./rules.ts";
import type { HandoverTables } from "./tables.ts";

/** A handover as one node sees it. */
export interface HandoverHere {
  readonly handover: Handover;
  readonly mesh: Mesh;
  readonly self: MeshNode;
  readonly tables: HandoverTables;
}

/** Returns the flows that the dead holder has forwarded here, and prepares them. */
export async function listZone(here: HandoverHere): Promise<readonly MovingFlow[]> {
  const entries = await listEntries(here.handover.address);
  const flows = listOfZone(entries, here.mesh, here.handover);
  if (flows.length === 0) return flows;
  await prepareWith(entries, here, flows);
  await here.tables.assign(here.handover, "dead", macsOf(here, [here.handover.from]));
  return flows;
}

/** From here on, the flows' packets may come from either holder. */
export async function prepare(here: HandoverHere, flows: readonly MovingFlow[]): Promise<void> {
  await prepareWith(await listEntries(here.handover.address), here, flows);
}

/** From here on, replies return through the new holder. Late packets from the old one still arrive. */
export async function move(
  here: HandoverHere,
  flows: readonly MovingFlow[],
  isPlanned: boolean,
): Promise<void> {
  const { handover, self, tables } = here;
  // The new holder has replaced the entries of its own tasks.
  if (self.index !== handover.to) {
    const entries = new NodeEntries(await listEntries(handover.address), handover, self.index);
    await replaceEntries(entries.rezoning(flows));
  }
  // A holder that only seems dead keeps sending until the move is undone.
  const timeoutS = isPlanned ? LATE_PACKETS_S : MOVE_S;
  const senders = macsOf(here, [handover.from]).map((mac) => `${mac} timeout ${timeoutS}s`);
  await tables.assign(handover, "senders", senders);
}

async function prepareWith(
  listed: readonly Entry[],
  here: HandoverHere,
  flows: readonly MovingFlow[],
): Promise<void> {
  const { handover, self, tables } = here;
  const entries = new NodeEntries(listed, handover, self.index);
  const present = flows.flatMap((flow) => entries.before(flow) ?? []);
  await relaxEntries(present);
  await replaceEntries(entries.clearing(flows));
  await tables.assign(handover, "senders", macsOf(here, [handover.from, handover.to]));
  const asSeen = present.map((entry) => ({ ...entry, source: entry.replyTo }));
  await tables.addFlows(handover, "flows", asSeen);
  const connections = flows.filter(({ protocol }) => protocol === "tcp");
  await tables.addFlows(handover, "sent", connections);
}

function macsOf({ mesh }: HandoverHere, indexes: readonly number[]): string[] {
  const nodes = mesh.nodes.filter(({ index }) => indexes.includes(index));
  return nodes.map(({ overlayAddress }) => macOf(overlayAddress));
}
