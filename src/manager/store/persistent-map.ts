/**
 * An immutable map with string keys and shared structure. `set` and `delete` copy one path of a hash trie, so a
 * snapshot of 10,000 tasks costs nothing, and writing one task costs O(log n).
 */

/** Entries of a leaf before it is split into a branch. At the last level a leaf has all remaining collisions. */
const LEAF_SIZE_MAX = 16;
const BITS_PER_LEVEL = 5;
const BRANCH_WIDTH = 1 << BITS_PER_LEVEL;
const LEVELS_MAX = 6;

/** Two arrays, since copying them is much faster than copying a Map. */
interface Leaf<V> {
  readonly keys: readonly string[];
  readonly values: readonly V[];
}
type Branch<V> = readonly (Trie<V> | undefined)[];
type Trie<V> = Leaf<V> | Branch<V>;

/** A key's value in two versions of a map. At most one is undefined. */
export interface Difference<V> {
  readonly old: V | undefined;
  readonly value: V | undefined;
}

export class PersistentMap<V> {
  readonly size: number;
  readonly #root: Trie<V>;
  #values: readonly V[] | undefined;

  private constructor(root: Trie<V>, size: number) {
    this.#root = root;
    this.size = size;
  }

  static empty<V>(): PersistentMap<V> {
    return new PersistentMap<V>({ keys: [], values: [] }, 0);
  }

  get(key: string): V | undefined {
    const hash = hashOf(key);
    let trie: Trie<V> | undefined = this.#root;
    for (let level = 0; trie !== undefined; level++) {
      if (!isBranch(trie)) {
        const at = trie.keys.indexOf(key);
        return at === -1 ? undefined : trie.values[at];
      }
      trie = trie[slotOf(hash, level)];
    }
    return undefined;
  }

  set(key: string, value: V): PersistentMap<V> {
    const isNew = this.get(key) === undefined;
    const root = insert(this.#root, hashOf(key), 0, key, value);
    return new PersistentMap(root, this.size + (isNew ? 1 : 0));
  }

  delete(key: string): PersistentMap<V> {
    if (this.get(key) === undefined) return this;
    if (this.size === 1) return PersistentMap.empty();
    const root = remove(this.#root, hashOf(key), 0, key) ?? { keys: [], values: [] };
    return new PersistentMap(root, this.size - 1);
  }

  /** The changes since an earlier version of this map. Skips what both share, so it costs as much as has changed. */
  changesSince(earlier: PersistentMap<V>): readonly Difference<V>[] {
    const found: Difference<V>[] = [];
    compare(earlier.#root, this.#root, found);
    return found;
  }

  /** In no particular order. Computed once for each map. */
  values(): readonly V[] {
    if (this.#values === undefined) {
      const values: V[] = [];
      collect(this.#root, values);
      this.#values = values;
    }
    return this.#values;
  }
}

function isBranch<V>(trie: Trie<V>): trie is Branch<V> {
  return Array.isArray(trie);
}

function slotOf(hash: number, level: number): number {
  return (hash >>> (level * BITS_PER_LEVEL)) & (BRANCH_WIDTH - 1);
}

function insert<V>(
  trie: Trie<V> | undefined,
  hash: number,
  level: number,
  key: string,
  value: V,
): Trie<V> {
  if (trie === undefined) return { keys: [key], values: [value] };
  if (isBranch(trie)) {
    const copy = trie.slice();
    const slot = slotOf(hash, level);
    copy[slot] = insert(trie[slot], hash, level + 1, key, value);
    return copy;
  }
  const at = trie.keys.indexOf(key);
  if (at !== -1) return { keys: trie.keys, values: trie.values.with(at, value) };
  const leaf = { keys: [...trie.keys, key], values: [...trie.values, value] };
  return leaf.keys.length > LEAF_SIZE_MAX && level < LEVELS_MAX ? split(leaf, level) : leaf;
}

function split<V>({ keys, values }: Leaf<V>, level: number): Branch<V> {
  const parts = new Array<{ keys: string[]; values: V[] } | undefined>(BRANCH_WIDTH);
  parts.fill(undefined);
  keys.forEach((key, at) => {
    const part = (parts[slotOf(hashOf(key), level)] ??= { keys: [], values: [] });
    part.keys.push(key);
    part.values.push(values[at] as V);
  });
  return parts;
}

function remove<V>(trie: Trie<V>, hash: number, level: number, key: string): Trie<V> | undefined {
  if (isBranch(trie)) {
    const slot = slotOf(hash, level);
    const child = trie[slot];
    if (child === undefined) return trie;
    const copy = trie.slice();
    copy[slot] = remove(child, hash, level + 1, key);
    return copy.some((each) => each !== undefined) ? copy : undefined;
  }
  const at = trie.keys.indexOf(key);
  if (at === -1) return trie;
  const leaf = { keys: trie.keys.toSpliced(at, 1), values: trie.values.toSpliced(at, 1) };
  return leaf.keys.length > 0 ? leaf : undefined;
}

function collect<V>(trie: Trie<V>, into: V[]): void {
  if (!isBranch(trie)) {
    for (const value of trie.values) into.push(value);
    return;
  }
  for (const child of trie) if (child !== undefined) collect(child, into);
}

function compare<V>(
  old: Trie<V> | undefined,
  now: Trie<V> | undefined,
  into: Difference<V>[],
): void {
  if (old === now) return;
  if (old !== undefined && now !== undefined && isBranch(old) && isBranch(now)) {
    for (let slot = 0; slot < BRANCH_WIDTH; slot++) compare(old[slot], now[slot], into);
    return;
  }
  const left = entriesOf(old);
  for (const [key, value] of entriesOf(now)) {
    const before = left.get(key);
    left.delete(key);
    if (before !== value) into.push({ old: before, value });
  }
  for (const value of left.values()) into.push({ old: value, value: undefined });
}

function entriesOf<V>(trie: Trie<V> | undefined, into = new Map<string, V>()): Map<string, V> {
  if (trie === undefined) return into;
  if (isBranch(trie)) for (const child of trie) entriesOf(child, into);
  else for (const [at, key] of trie.keys.entries()) into.set(key, trie.values[at] as V);
  return into;
}

/** FNV-1a, 32 bits. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  // The low bits choose the first level, and the high ones are better distributed.
  return (hash ^ (hash >>> 15)) >>> 0;
}
