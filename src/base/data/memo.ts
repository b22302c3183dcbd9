/**
 * A function that computes its result once for each object. Only for objects that are never changed in place. An
 * unchanged object gives the identical result, so a comparison by reference finds what has changed.
 */
export function onceForEach<Key extends object, Made extends object | string>(
  make: (key: Key) => Made,
): (key: Key) => Made {
  const made = new WeakMap<Key, Made>();
  return (key) => {
    const known = made.get(key) ?? make(key);
    made.set(key, known);
    return known;
  };
}
