/** A map whose content is made at the first access. */
export class LazyMap<Key, Value> implements ReadonlyMap<Key, Value> {
  #make: (() => ReadonlyMap<Key, Value>) | undefined;
  #made: ReadonlyMap<Key, Value> | undefined;

  constructor(make: () => ReadonlyMap<Key, Value>) {
    this.#make = make;
  }

  get size(): number {
    return this.#all.size;
  }

  get(key: Key): Value | undefined {
    return this.#all.get(key);
  }

  has(key: Key): boolean {
    return this.#all.has(key);
  }

  keys(): MapIterator<Key> {
    return this.#all.keys();
  }

  values(): MapIterator<Value> {
    return this.#all.values();
  }

  entries(): MapIterator<[Key, Value]> {
    return this.#all.entries();
  }

  forEach(call: (value: Value, key: Key, map: ReadonlyMap<Key, Value>) => void): void {
    for (const [key, value] of this.#all) call(value, key, this);
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  get #all(): ReadonlyMap<Key, Value> {
    if (this.#made === undefined && this.#make !== undefined) {
      this.#made = this.#make();
      this.#make = undefined; // Frees its input.
    }
    return this.#made ?? new Map();
  }
}
