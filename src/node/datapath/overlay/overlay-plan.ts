/**
 * Computes the changes between two states of the overlay networks' links, in two parts: additions for before names and
 * virtual IPs change, and removals for after it. Pure.
 */
import { sameFields } from "../../../base/data/every-field.ts";
import { differing } from "../plan/difference.ts";
import { hasMoved } from "../plan/network-plan.ts";
import type { OverlayCommand } from "./overlay-command.ts";
import type { BridgePort, OverlayState, TunnelLink } from "./overlay-state.ts";
import { wordsOf } from "./overlay-state.ts";

export interface OverlayPlan {
  readonly additions: readonly OverlayCommand[];
  readonly removals: readonly OverlayCommand[];
}

/** The changes from `actual` to `desired`. Empty if they are equal. */
export function planLinks(actual: OverlayState, desired: OverlayState): OverlayPlan {
  const remade = [...desired.tunnels].flatMap(([name, tunnel]) =>
    mustRemake(actual.tunnels.get(name), tunnel) ? [name] : [],
  );
  const left = remade.length === 0 ? actual : without(actual, new Set(remade));
  const [stale, rest] = withoutStale(withoutMoved(left, desired), desired);
  return {
    additions: [
      ...remade.map((name): OverlayCommand => ({ kind: "link.delete", name })),
      ...bridges(rest, desired),
      ...tunnels(rest, desired),
      // After the MTU, because a link with a small one has no IPv6 settings.
      ...sysctls(rest, desired),
      ...ports(rest, desired),
      ...stale.map(([key, value]): OverlayCommand => ({ kind: "remote.delete", key, value })),
      ...replacements("remote.replace", rest.remotes, desired.remotes),
      ...replacements("neighbour.replace", rest.neighbours, desired.neighbours),
      ...replacements("entry.replace", rest.entries, desired.entries),
    ],
    removals: [...removedEntries(rest, desired), ...removedLinks(rest, desired)],
  };
}

function mustRemake(actual: TunnelLink | undefined, desired: TunnelLink): boolean {
  return (
    actual !== undefined &&
    (actual.vni !== desired.vni ||
      actual.port !== desired.port ||
      actual.learning !== desired.learning ||
      actual.proxy !== desired.proxy ||
      actual.encrypted !== desired.encrypted)
  );
}

/** A deleted tunnel takes its entries and settings along. */
function without(state: OverlayState, gone: ReadonlySet<string>): OverlayState {
  const kept = <T>(map: ReadonlyMap<string, T>, linkOf: (key: string, value: T) => string) =>
    new Map([...map].filter(([key, value]) => !gone.has(linkOf(key, value))));
  const device = (key: string) => wordsOf(key)[0];
  return {
    ...state,
    tunnels: kept(state.tunnels, (name) => name),
    ports: kept(state.ports, (name) => name),
    entries: kept(state.entries, (_, port) => port),
    remotes: kept(state.remotes, device),
    neighbours: kept(state.neighbours, device),
    sysctls: kept(state.sysctls, (path) => path.split("/").at(-2) ?? ""),
  };
}

/** A port that returns to its bridge loses its entries on the other one. */
function withoutMoved(state: OverlayState, desired: OverlayState): OverlayState {
  const isMoved = (name: string) => {
    const wanted = desired.ports.get(name)?.bridge;
    return wanted !== undefined && (state.ports.get(name)?.bridge ?? wanted) !== wanted;
  };
  const moved = new Set([...state.ports.keys()].filter(isMoved));
  if (moved.size === 0) return state;
  return { ...state, entries: new Map([...state.entries].filter(([, port]) => !moved.has(port))) };
}

/** Remote entries of tunnels with a new local address, and the state without them. */
function withoutStale(
  state: OverlayState,
  desired: OverlayState,
): readonly [stale: readonly [string, string][], rest: OverlayState] {
  const moved = [...desired.tunnels].flatMap(([name, tunnel]) =>
    hasMoved(state.tunnels.get(name), tunnel) ? [name] : [],
  );
  if (moved.length === 0) return [[], state];
  const names = new Set(moved);
  const isStale = ([key]: [string, string]) => names.has(wordsOf(key)[0]);
  const remotes = new Map([...state.remotes].filter((remote) => !isStale(remote)));
  return [[...state.remotes].filter(isStale), { ...state, remotes }];
}

function bridges(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  return [...desired.bridges.keys()].flatMap((name): OverlayCommand[] => {
    const isUp = actual.bridges.get(name);
    if (isUp === undefined) return [{ kind: "bridge.add", name }];
    return isUp ? [] : [{ kind: "bridge.up", name }];
  });
}

function tunnels(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  return [...desired.tunnels].flatMap(([name, tunnel]): OverlayCommand[] => {
    const found = actual.tunnels.get(name);
    if (found === undefined) return [{ kind: "tunnel.add", name, tunnel }];
    const isSame = found.mtu === tunnel.mtu && found.local === tunnel.local;
    return isSame ? [] : [{ kind: "tunnel.set", name, tunnel }];
  });
}

/** A bridge that is made again has no ports, whatever the known state is. */
function ports(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  return [...desired.ports].flatMap(([name, port]): OverlayCommand[] => {
    const found = actual.ports.get(name);
    const isSame = found !== undefined && actual.bridges.has(port.bridge) && samePort(found, port);
    return isSame ? [] : [{ kind: "port.set", name, port }];
  });
}

const samePort = sameFields<BridgePort>({
  bridge: "compared",
  learning: "compared",
  flood: "compared",
  up: "compared",
});

function sysctls(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  return differing(desired.sysctls, actual.sysctls).map(([path, value]) => ({
    kind: "sysctl.set",
    path,
    value,
  }));
}

function replacements(
  kind: "entry.replace" | "remote.replace" | "neighbour.replace",
  actual: ReadonlyMap<string, string>,
  desired: ReadonlyMap<string, string>,
): OverlayCommand[] {
  return differing(desired, actual).map(([key, value]) => ({ kind, key, value }));
}

/**
 * Entries of deleted links disappear with them. Entries of a new container's link stay, because the view may not have
 * it yet.
 */
function removedEntries(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  const known = ([, port]: [string, string]) => desired.ports.has(port);
  const deletions = (
    kind: "entry.delete" | "remote.delete" | "neighbour.delete",
    found: ReadonlyMap<string, string>,
    wanted: ReadonlyMap<string, string>,
    links: ReadonlyMap<string, unknown>,
  ) =>
    [...found]
      .filter(([key]) => !wanted.has(key) && links.has(wordsOf(key)[0]))
      .map(([key, value]): OverlayCommand => ({ kind, key, value }));
  return [
    ...deletions(
      "entry.delete",
      new Map([...actual.entries].filter(known)),
      desired.entries,
      desired.bridges,
    ),
    ...deletions("neighbour.delete", actual.neighbours, desired.neighbours, desired.tunnels),
    ...deletions("remote.delete", actual.remotes, desired.remotes, desired.tunnels),
  ];
}

/** A bridge with a container stays, because the view may not have it yet. */
function removedLinks(actual: OverlayState, desired: OverlayState): OverlayCommand[] {
  const inUse = new Set(
    [...actual.ports].filter(([name]) => !actual.tunnels.has(name)).map(([, { bridge }]) => bridge),
  );
  const names = [
    ...[...actual.tunnels.keys()].filter((name) => !desired.tunnels.has(name)),
    ...[...actual.bridges.keys()].filter((name) => !desired.bridges.has(name) && !inUse.has(name)),
  ];
  return names.map((name) => ({ kind: "link.delete", name }));
}
