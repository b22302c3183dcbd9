/**
 * Updates that still have to be sent, each a limited number of times. Those sent least often go first, the
 * newest of them before the others. A newer update with the same key replaces the older one.
 */
import { encodeMessage, type Message } from "./messages.ts";
import { COMPOUND_ENTRY_BYTES } from "./packet.ts";

export interface Broadcast {
  /** The subject of the update, such as a member's name. */
  readonly key: string;
  readonly message: Message;
  readonly bytes: number;
  readonly transmits: number;
}

/** Never changed in place. Adding is cheap however long the queue is; the next `takeBroadcasts` sorts the additions in. */
export interface BroadcastQueue {
  /** Ordered by transmits, then newest first. Each key once. */
  readonly sorted: readonly Broadcast[];
  readonly added: Added | undefined;
}

/** The newest addition, linked to the one before it. */
interface Added {
  readonly broadcast: Broadcast;
  readonly next: Added | undefined;
  readonly count: number;
}

export const EMPTY_QUEUE: BroadcastQueue = { sorted: [], added: undefined };

/**
 * Limits updates that are not about members. At the limit the most-sent ones are dropped. Members that missed
 * them get them in the next exchange.
 */
const BROADCASTS_MAX = 20_000;

export function isEmpty({ sorted, added }: BroadcastQueue): boolean {
  return sorted.length === 0 && added === undefined;
}

export function hasBroadcast(queue: BroadcastQueue, key: string): boolean {
  return inOrder(queue).some((each) => each.key === key);
}

export function enqueue(queue: BroadcastQueue, key: string, message: Message): BroadcastQueue {
  const { sorted, added } = queue;
  if ((added?.count ?? 0) >= BROADCASTS_MAX) {
    return enqueue({ sorted: inOrder(queue), added: undefined }, key, message);
  }
  const bytes = encodeMessage(message).length;
  const broadcast = { key, message, bytes, transmits: 0 };
  return { sorted, added: { broadcast, next: added, count: (added?.count ?? 0) + 1 } };
}

export interface Taken {
  readonly messages: readonly Message[];
  readonly queue: BroadcastQueue;
}

/**
 * Takes as many updates as fit into `bytesMax` and `countMax`. Drops those that have been sent `transmitsMax`
 * times.
 */
export function takeBroadcasts(
  queue: BroadcastQueue,
  bytesMax: number,
  countMax: number,
  transmitsMax: number,
): Taken {
  const sorted = inOrder(queue);
  let left = bytesMax;
  const taken: Broadcast[] = [];
  const kept: Broadcast[] = [];
  for (const each of sorted) {
    const cost = each.bytes + COMPOUND_ENTRY_BYTES;
    if (cost > left || taken.length >= countMax) {
      kept.push(each);
      continue;
    }
    left -= cost;
    taken.push(each);
  }
  if (taken.length === 0) return { messages: [], queue: { sorted, added: undefined } };
  const again = taken
    .map((each) => ({ ...each, transmits: each.transmits + 1 }))
    .filter(({ transmits }) => transmits < transmitsMax);
  const messages = taken.map(({ message }) => message);
  return { messages, queue: { sorted: byTransmits([...kept, ...again]), added: undefined } };
}

/** How often each update is sent, so that nearly all members of a cluster of this size receive it. */
export function transmitsMax(factor: number, members: number): number {
  return factor * Math.ceil(Math.log10(members + 1));
}

function inOrder({ sorted, added }: BroadcastQueue): readonly Broadcast[] {
  if (added === undefined) return sorted;
  const newest = new Map<string, Broadcast>();
  for (let each: Added | undefined = added; each !== undefined; each = each.next) {
    const { broadcast } = each;
    if (!newest.has(broadcast.key)) newest.set(broadcast.key, broadcast);
  }
  const others = sorted.filter(({ key }) => !newest.has(key));
  return [...newest.values(), ...others].slice(0, BROADCASTS_MAX);
}

/** The sort is stable, so newer updates stay in front of older ones that were sent equally often. */
function byTransmits(broadcasts: readonly Broadcast[]): readonly Broadcast[] {
  return broadcasts.toSorted((a, b) => a.transmits - b.transmits);
}
