/** Differences between two maps. Pure. */

/** Entries of `wanted` that are missing or different in `found`. A loop, because there may be 30,000 endpoints. */
export function differing<T>(
  wanted: ReadonlyMap<string, T>,
  found: ReadonlyMap<string, T>,
): [string, T][] {
  const entries: [string, T][] = [];
  for (const [key, value] of wanted) if (found.get(key) !== value) entries.push([key, value]);
  return entries;
}

/** Entries that only `found` has. */
export function surplus<T>(
  found: ReadonlyMap<string, T>,
  wanted: ReadonlyMap<string, T>,
): [string, T][] {
  const entries: [string, T][] = [];
  for (const [key, value] of found) if (!wanted.has(key)) entries.push([key, value]);
  return entries;
}
