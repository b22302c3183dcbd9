/** For each service, the paths below its own that belong to other services. lua/path-readings.lua looks them up. Pure. */
import { wildcardOver } from "../../shared/certificates/server-certificate.ts";
import type { ProxyRoute } from "./proxy.ts";

/** The values of the map `nested`. */
export const NESTED = { route: "route", above: "above" } as const;

/** Letters that become ASCII when a program ignores case: İ, ı, ſ and the Kelvin sign, as encoded UTF-8. */
export const ASCII_OF: Readonly<Record<string, string>> = {
  "%c4%b0": "i",
  "%c4%b1": "i",
  "%c5%bf": "s",
  "%e2%84%aa": "k",
};
const BECOMES_ASCII = new RegExp(Object.keys(ASCII_OF).join("|"), "g");

/**
 * The map's entries for each service's index. With `/a/b` below service 12, they are `12:HOST/a/b/` for that route and
 * `12:HOST/a/?` for the segment above it. No path has a question mark, so only a search for that key finds it.
 */
export function nestedRoutes(
  routes: ReadonlyMap<number, ProxyRoute>,
): ReadonlyMap<number, ReadonlyMap<string, string>> {
  const entries = new Map<number, Map<string, string>>();
  const inner = [...routes.values()].filter(({ path }) => path !== undefined);
  if (inner.length === 0) return entries;
  const owners = ownersOf(routes);
  for (const { hosts, path } of inner) {
    const prefixes = foldedPrefixes(path);
    const above = prefixes.slice(0, -1);
    for (const host of hosts) {
      const names = [host, wildcardOver(host)];
      const outer = names.flatMap((name) => above.flatMap((at) => owners.get(name + at) ?? []));
      for (const index of new Set(outer)) {
        const own = entries.getOrInsertComputed(index, () => new Map());
        for (const prefix of above.slice(1)) own.set(`${index}:${host}${prefix}?`, NESTED.above);
        own.set(`${index}:${host}${prefixes.at(-1)}`, NESTED.route);
      }
    }
  }
  return entries;
}

/** The indexes by host and folded path. `/api` and `/API` can belong to two services. */
function ownersOf(routes: ReadonlyMap<number, ProxyRoute>): ReadonlyMap<string, number[]> {
  const owners = new Map<string, number[]>();
  for (const [index, { hosts, path }] of routes) {
    const folded = foldedPrefixes(path).at(-1);
    for (const key of hosts.map((host) => host + folded)) {
      owners.set(key, [...(owners.get(key) ?? []), index]);
    }
  }
  return owners;
}

/** `/`, `/a/` and `/a/b/` for `/A%2Fb`: the path as the most lenient program reads it. The Lua function `folded` does the same. */
export function foldedPrefixes(path = ""): readonly string[] {
  const segments = decoded(decoded(path))
    .replaceAll(/[^\w.~/\\-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`)
    .toLowerCase()
    .replaceAll(BECOMES_ASCII, (letter) => ASCII_OF[letter] ?? letter)
    .split(/[/\\]/)
    .filter((segment) => segment !== "" && segment !== ".");
  const prefixes = ["/"];
  for (const segment of segments) prefixes.push(`${prefixes.at(-1)}${segment}/`);
  return prefixes;
}

/** Each character of the result is one byte. */
function decoded(text: string): string {
  return text.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
