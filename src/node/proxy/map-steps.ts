/**
 * The order in which HAProxy's maps change. Requests arrive in between, and each must find its route with that route's
 * limits. So passwords and other limits are added before the routes change, and removed afterwards. Pure.
 */
import type { Tables } from "./desired-tables.ts";
import { LIMITING_FLAGS, MAPS, type MapName } from "./haproxy-tables.ts";
import { foldedPrefixes } from "./nested-routes.ts";

export interface MapChange {
  readonly verb: "add" | "set" | "del";
  readonly map: MapName;
  readonly key: string;
  readonly value?: string;
}

type Maps = Tables["maps"];
/** Changes whose order does not matter. */
type Step = readonly MapChange[];

export function mapSteps(actual: Maps, desired: Maps): readonly Step[] {
  const during = { ...desired, services: withEarlierLimits(desired.services, actual.services) };
  const ending = (map: MapName) => [
    ...(map === "services" ? written(map, during, desired) : []),
    ...deleted(map, actual, desired),
  ];
  return [...inOrder((map) => written(map, actual, during)), ...inOrder(ending).toReversed()];
}

function withEarlierLimits(desired: Maps["services"], actual: Maps["services"]): Maps["services"] {
  const limitsOf = (value = "") =>
    LIMITING_FLAGS.filter((flag) => value.split("|")[1]?.includes(flag));
  return new Map(
    Array.from(desired, ([index, value]) => {
      const ending = limitsOf(actual.get(index)).filter((flag) => !limitsOf(value).includes(flag));
      return [index, value + ending.join("")];
    }),
  );
}

function written(map: MapName, from: Maps, to: Maps): Step {
  return [...to[map]]
    .filter(([key, value]) => from[map].get(key) !== value)
    .map(([key, value]) => ({ verb: from[map].has(key) ? "set" : "add", map, key, value }));
}

function deleted(map: MapName, from: Maps, to: Maps): Step {
  const keys = [...from[map].keys()].filter((key) => !to[map].has(key));
  return keys.map((key) => ({ verb: "del", map, key }));
}

/** The order for additions. Removals have the opposite one. */
function inOrder(changesOf: (map: MapName) => Step): readonly Step[] {
  return MAPS.filter((map) => map !== "nested").flatMap((map) =>
    map === "routes"
      ? narrowestFirst([...changesOf("routes"), ...changesOf("nested")])
      : [changesOf(map)],
  );
}

/**
 * A wide route must not get the requests of a protected one within it, in any spelling. An entry of `nested` follows its
 * route, because it would refuse that route's requests until then.
 */
function narrowestFirst(changes: Step): readonly Step[] {
  const ranked = changes
    .map((change) => ({ change, rank: rankOf(change) }))
    .toSorted(({ rank: a }, { rank: b }) => a[0] - b[0] || a[1] - b[1] || a[2] - b[2]);
  const steps = Map.groupBy(ranked, ({ rank }) => rank.join());
  return Array.from(steps.values(), (step) => step.map(({ change }) => change));
}

function rankOf({ map, key }: MapChange): readonly [kind: number, width: number, map: number] {
  // The entries for the segments above a route refuse nothing, and only lead to that route's entry.
  if (key.endsWith("?")) return [-1, 0, 0];
  const [host = ""] = key.split("/");
  const depth = foldedPrefixes(key.slice(host.length)).length;
  return [Number(host.includes("*")), -depth, MAPS.indexOf(map)];
}
