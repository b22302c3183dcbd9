/**
 * Caches answers by the bytes of their questions, without ID and flags. A repeated datagram is then neither
 * decoded, looked up nor encoded. A cached answer is valid until one of the sets it came from changes. ID, the
 * recursion flag and the order of the records are set anew each time.
 */
import { type Random, randomBelow } from "../../../base/random.ts";
import type { NameIndex } from "./name-index.ts";

/** Longer questions are not cached. */
const QUESTION_BYTES_MAX = 320;
const HEADER_BYTES = 12;
/** Bytes of the header that are not part of the key: ID and flags. The record counts are part of it. */
const KEY_OFFSET = 4;
/** Bits of the third byte that are set in responses and in non-standard queries. */
const NOT_A_QUERY = 0xf8;
const RECURSION_DESIRED = 0x01;

/** An encoded answer, and the positions of the records that may be reordered. */
export interface OrderedAnswer {
  readonly bytes: Buffer;
  /** Start of the first answer record, then the end of each. Empty with fewer than two records. */
  readonly bounds: readonly number[];
}

interface Remembered extends OrderedAnswer {
  /** The order in the previous answer. */
  readonly order: number[];
}

export class AnswerMemo {
  readonly #max: number;
  #answers = new Map<string, Remembered>();
  #sets: readonly NameIndex[] = [];
  #revisions: readonly number[] = [];

  /** `max`: the number of cached answers. At the limit all are dropped. */
  constructor(max: number) {
    this.#max = max;
  }

  /** The cached answer to this datagram, if these sets have not changed since. */
  find(data: Buffer, sets: readonly NameIndex[], random: Random): Buffer | undefined {
    if (!isQuestion(data)) return undefined;
    if (!this.#isOf(sets)) {
      this.#forget(sets);
      return undefined;
    }
    const known = this.#answers.get(keyOf(data));
    return known === undefined ? undefined : addressed(reordered(known, random), data);
  }

  /** Caches an answer. Call it right after `find` returned nothing. */
  remember(data: Buffer, { bytes, bounds }: OrderedAnswer): void {
    if (!isQuestion(data)) return;
    if (this.#answers.size >= this.#max) this.#answers = new Map();
    const order = bounds.slice(1).map((_, at) => at);
    this.#answers.set(keyOf(data), { bytes, bounds, order });
  }

  #isOf(sets: readonly NameIndex[]): boolean {
    const known = this.#sets;
    if (known.length !== sets.length) return false;
    for (let at = 0; at < sets.length; at++) {
      if (known[at] !== sets[at] || this.#revisions[at] !== sets[at]?.revision) return false;
    }
    return true;
  }

  #forget(sets: readonly NameIndex[]): void {
    this.#answers = new Map();
    this.#sets = sets;
    this.#revisions = sets.map(({ revision }) => revision);
  }
}

function isQuestion(data: Buffer): boolean {
  const { length } = data;
  if (length < HEADER_BYTES || length > QUESTION_BYTES_MAX) return false;
  return ((data[2] ?? 0) & NOT_A_QUERY) === 0;
}

function keyOf(data: Buffer): string {
  return data.toString("latin1", KEY_OFFSET);
}

/** Returns a copy, because the previous answer may still be waiting to be sent. */
function reordered({ bytes, bounds, order }: Remembered, random: Random): Buffer {
  const copy = Buffer.allocUnsafe(bytes.length);
  bytes.copy(copy);
  if (order.length === 0) return copy;
  // A random permutation of any order makes all orders equally likely.
  for (let at = order.length - 1; at > 0; at--) {
    const other = randomBelow(random, at + 1);
    const one = order[at] ?? 0;
    order[at] = order[other] ?? 0;
    order[other] = one;
  }
  let to = bounds[0] ?? 0;
  for (const record of order) {
    to += bytes.copy(copy, to, bounds[record], bounds[record + 1]);
  }
  return copy;
}

function addressed(answer: Buffer, query: Buffer): Buffer {
  answer[0] = query[0] ?? 0;
  answer[1] = query[1] ?? 0;
  const flags = (answer[2] ?? 0) & ~RECURSION_DESIRED;
  answer[2] = flags | ((query[2] ?? 0) & RECURSION_DESIRED);
  return answer;
}
