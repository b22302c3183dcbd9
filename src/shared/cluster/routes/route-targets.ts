/** The ports at which a task answers its service's routes. A task that an update is about to replace keeps its own. Pure. */
import { defined, present } from "../../../base/data/defined.ts";
import type { RouteTarget } from "../objects/service.ts";
import { sameValue } from "../same-value.ts";
import type { HttpRoute } from "./http-labels.ts";

/** A part of an endpoint, in the store and in the mesh. */
export interface RouteTargets {
  /** The main route's port, if it has plain HTTP. */
  readonly httpPort?: number;
  /** All others. */
  readonly httpTargets?: readonly RouteTarget[];
}

export function targetsOfRoutes(routes: readonly HttpRoute[]): RouteTargets {
  const all = routes.flatMap((route) => targetFor(route, {}) ?? []);
  const main = all.find(({ name, scheme }) => name === undefined && scheme === undefined);
  return present({ httpPort: main?.port, httpTargets: all.filter((one) => one !== main) });
}

export function targetsIn({
  httpPort: port,
  httpTargets = [],
}: RouteTargets = {}): readonly RouteTarget[] {
  return port === undefined ? httpTargets : [{ port }, ...httpTargets];
}

export function haveSameTargets(a: RouteTargets, b: RouteTargets): boolean {
  return sameValue(targetsIn(a), targetsIn(b));
}

/** Undefined for a redirect. */
export function targetFor(
  { name, port, scheme }: HttpRoute,
  endpoint: RouteTargets,
): RouteTarget | undefined {
  if (port === undefined) return undefined;
  return (
    targetsIn(endpoint).find((own) => own.name === name) ?? { port, ...defined({ name, scheme }) }
  );
}
