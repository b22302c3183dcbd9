/**
 * Decides which of a service's live endpoints get a node's new connections, and with which shares. Published ports,
 * virtual IPs and every report of shares use it. Pure, so all nodes agree without talking.
 */
import { defined } from "../../base/data/defined.ts";
import { OWN_NODE } from "../cluster/labels/balance-values.ts";
import type { MeshBalance, MeshEndpoint } from "./mesh.ts";

/** The fields of an endpoint that decide. */
export type Candidate = Pick<MeshEndpoint, "taskID" | "nodeIndex" | "slot" | "canary">;

/** Each live endpoint is in exactly one of `used`, `canary` and `spare`. */
export interface TaskChoice<Endpoint extends Candidate = MeshEndpoint> {
  /** They share equally what the canary leaves. Empty only without live endpoints. */
  readonly used: readonly Endpoint[];
  /** It gets this percentage of the connections, or of the clients of a sticky service. */
  readonly canary?: { readonly endpoint: Endpoint; readonly percent: number };
  /** They keep their connections, and get no new ones from this node. */
  readonly spare: readonly Endpoint[];
  /** The client's address selects the endpoint. `used` has one endpoint of each slot then, in the order of slots. */
  readonly sticky?: true;
}

/** `live`: the live endpoints that the node reaches, and that serve the port in question. */
export function chooseTasks<Endpoint extends Candidate>(
  balance: MeshBalance | undefined,
  live: readonly Endpoint[],
  nodeIndex: number,
): TaskChoice<Endpoint> {
  if (balance === undefined) return { used: live, spare: [] };
  const { sticky, canaryPercent: percent } = balance;
  const stable = live.filter(({ canary }) => canary !== true || percent === undefined);
  const candidates = stable.length > 0 ? stable : live;
  const used = sticky ? oneOfEachSlot(candidates) : nearest(candidates, balance, nodeIndex);
  const endpoint = stable.length > 0 ? live.find(({ canary }) => canary === true) : undefined;
  const canary = endpoint && percent ? { endpoint, percent } : undefined;
  const chosen = new Set([...used, canary?.endpoint]);
  return { used, spare: live.filter((one) => !chosen.has(one)), ...defined({ canary, sticky }) };
}

/** The share of each live endpoint, from 0 to 1. Sticky clients deviate from it by chance. */
export function sharesOf<Endpoint extends Candidate>({
  used,
  canary,
  spare,
}: TaskChoice<Endpoint>): ReadonlyMap<Endpoint, number> {
  const ofCanary = (canary?.percent ?? 0) / 100;
  const shares = new Map(used.map((endpoint) => [endpoint, (1 - ofCanary) / used.length]));
  if (canary !== undefined) shares.set(canary.endpoint, ofCanary);
  for (const endpoint of spare) shares.set(endpoint, 0);
  return shares;
}

/** All endpoints if none is near. */
function nearest<Endpoint extends Candidate>(
  endpoints: readonly Endpoint[],
  { prefer, zones = [] }: MeshBalance,
  self: number,
): readonly Endpoint[] {
  const nodes = new Set(prefer === OWN_NODE ? [self] : zones.find((zone) => zone.includes(self)));
  const near = endpoints.filter(({ nodeIndex }) => nodes.has(nodeIndex));
  return near.length > 0 ? near : endpoints;
}

/** With the order start-first, two tasks of a slot are live for a moment. All nodes take the same one. */
function oneOfEachSlot<Endpoint extends Candidate>(
  endpoints: readonly Endpoint[],
): readonly Endpoint[] {
  return endpoints
    .toSorted((a, b) => slotOf(a) - slotOf(b) || (a.taskID < b.taskID ? -1 : 1))
    .filter((one, at, all) => at === 0 || slotOf(all[at - 1] ?? one) !== slotOf(one));
}

/** A global service's slot is its node. */
export function slotOf({ slot, nodeIndex }: Candidate): number {
  return slot ?? nodeIndex;
}
