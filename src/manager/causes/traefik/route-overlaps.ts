/** Finds the requests that both a route of Weft and a router of Traefik describe. Pure. */
import { wildcardOver } from "../../../shared/certificates/server-certificate.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { type HttpRoute, httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { hasOtherHosts, hostsIn, pathsIn, type Sample } from "./rule-matches.ts";
import type { Router } from "./traefik-routers.ts";

interface HostRoute {
  readonly host: string;
  readonly service: Service;
  readonly route: HttpRoute;
}

/** The route gets the sample. The router need not match it, because its rule may exclude that path. */
export interface Overlap extends HostRoute, Sample {
  readonly router: Router;
  /** All routers that may match the host. */
  readonly routers: readonly Router[];
  /** The router's target has a route at the host. */
  readonly hasMoved: boolean;
}

export function overlapsOf(routed: readonly Service[], all: readonly Router[]): readonly Overlap[] {
  const routes = routesByHost(routed);
  const general = all.filter(({ rule }) => hasOtherHosts(rule));
  const named = Map.groupBy(
    all.flatMap((router) => hostsIn(router.rule).map((host) => ({ host, router }))),
    ({ host }) => host,
  );
  return [...new Set([...routes.keys(), ...named.keys()])].flatMap((host) => {
    const candidates = [host, wildcardOver(host)].flatMap((name) => routes.get(name) ?? []);
    const routers = [
      ...new Set([...(named.get(host) ?? []).map(({ router }) => router), ...general]),
    ];
    return routers.flatMap((router) => {
      const own = candidates.filter(({ service }) => service === router.target);
      const paths = new Set([
        ...pathsIn(router.rule),
        ...own.flatMap(({ route }) => route.path ?? []),
      ]);
      return [...paths].flatMap((path): Overlap | [] => {
        const chosen = candidates.find(({ route }) =>
          `${path}/`.startsWith(`${route.path ?? ""}/`),
        );
        return chosen ? { ...chosen, host, path, router, routers, hasMoved: own.length > 0 } : [];
      });
    });
  });
}

/** The longest path comes first, as in the proxy. */
function routesByHost(services: readonly Service[]): ReadonlyMap<string, readonly HostRoute[]> {
  const all = services
    .flatMap((service) => httpRoutesOf(service.spec).map((route) => ({ service, route })))
    .sort((a, b) => (b.route.path?.length ?? 0) - (a.route.path?.length ?? 0))
    .flatMap((each) => each.route.hosts.map((host) => ({ ...each, host })));
  return Map.groupBy(all, ({ host }) => host);
}
