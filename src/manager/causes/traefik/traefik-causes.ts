/** Routes that open or reroute a site of the Traefik behind `weft.http.default`. Updates print these causes too. Pure. */

import { isIPv4 } from "node:net";
import { onceForEach } from "../../../base/data/memo.ts";
import { isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import { plainLine } from "../../../base/text/plain-text.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import {
  httpRoutesOf,
  keyIn,
  restrictsClients,
} from "../../../shared/cluster/routes/http-labels.ts";
import { findIngressNetwork } from "../../store/queries/finders.ts";
import { hasHosts } from "../../store/queries/route-certificates.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { someOf } from "../words.ts";
import { gapsOf, mayRestrict } from "./middleware-labels.ts";
import { type Overlap, overlapsOf } from "./route-overlaps.ts";
import { hostsIn, matchOf, pathsIn } from "./rule-matches.ts";
import { mayGet, type Router, routersOf } from "./traefik-routers.ts";
import { entryPointsOf } from "./traefik-settings.ts";

/** Names come from labels, so a longer sentence is cut. */
const TEXT_LENGTH_MAX = 600;
const IF_INTENDED = "If the difference is intended, remove the router's labels.";

/** Its problem follows the names of the requests. */
type Difference = Pick<Cause, "problem" | "fix" | "harm">;

export function traefikCauses(snapshot: Snapshot, service: Service): readonly Cause[] {
  const found = differencesAmong(snapshot.list("service")).filter(({ overlap }) =>
    [overlap.service.id, overlap.router.target.id].includes(service.id),
  );
  const merged = [
    ...Map.groupBy(found, ({ difference: { problem, fix } }) => problem + fix).values(),
  ].flatMap((group) => {
    const names = someOf(
      group.map(({ overlap: { host, path } }) => host + path.replace(/\/$/, "")),
    );
    return group.slice(0, 1).map(({ difference }) => ({
      ...difference,
      problem: `requests for ${names} ${difference.problem}`,
    }));
  });
  return [...untrustedProxies(snapshot, service), ...merged].map(({ problem, fix, ...rest }) =>
    cause({
      kind: "proxy",
      severity: "warning",
      problem: plainLine(problem, TEXT_LENGTH_MAX),
      fix: plainLine(fix, TEXT_LENGTH_MAX),
      ...rest,
    }),
  );
}

const differencesAmong = onceForEach((services: readonly Service[]) => {
  const routed = services.filter(hasHosts);
  const traefik = routed.find(isDefault);
  if (traefik === undefined) return [];
  return overlapsOf(routed, routersOf(services, traefik.spec)).flatMap((overlap) =>
    differencesAt(overlap).map((difference) => ({ overlap, difference })),
  );
});

function isDefault({ spec }: Service): boolean {
  return httpRoutesOf(spec).some((route) => route.isDefault);
}

function differencesAt(overlap: Overlap): readonly Difference[] {
  const { service, router, routers } = overlap;
  const isUsed = mayGet(router, overlap, routers);
  if (router.target !== service) return isUsed ? takenPath(overlap) : [];
  const checks = isUsed ? [widenedRule, otherPort, droppedMiddlewares, openRouter] : [widenedRule];
  return checks.flatMap((check) => check(overlap));
}

function takenPath(overlap: Overlap): readonly Difference[] {
  const {
    host,
    path,
    service,
    hasMoved,
    router: { name, rule, target },
  } = overlap;
  // Such a router has error pages or a redirect for all hosts.
  const isFallback = path === "/" && !hostsIn(rule).includes(host);
  // The target's own routes stand for its pattern.
  if (isFallback || (hasMoved && matchOf(rule, overlap) === "maybe")) return [];
  return [
    {
      problem: `go to service ${service.spec.name}, but Traefik's router ${name} has them for service ${target.spec.name}`,
      fix: `Give ${target.spec.name} a route for them, or remove the route of ${service.spec.name}. ${IF_INTENDED}`,
    },
  ];
}

function widenedRule({ host, path, route, router, routers }: Overlap): readonly Difference[] {
  if (restrictsClients(route) || route.port === undefined) return [];
  if (!hostsIn(router.rule).includes(host) || !pathsIn(router.rule).includes(path)) return [];
  const sample = { host, path, isStranger: true } as const;
  // A router for plain HTTP often only redirects.
  const rivals = routers.filter(({ hasTLS }) => hasTLS || !router.hasTLS);
  if (rivals.some(({ rule }) => hostsIn(rule).includes(host) && matchOf(rule, sample) !== "no"))
    return [];
  return [
    {
      problem: `are open to all, but the rule of Traefik's router ${router.name} excludes this path or some clients`,
      fix: `Limit the route with ${keyIn(route, LABELS.httpPath)}, ${keyIn(route, LABELS.httpAuth)} or ${LABELS.publishAllow.name}. ${IF_INTENDED}`,
    },
  ];
}

function otherPort({ path, route, router: { name, rule, port } }: Overlap): readonly Difference[] {
  if (port === undefined || (route.port ?? port) === port || !pathsIn(rule).includes(path))
    return [];
  return [
    {
      problem: `go to port ${route.port}, but Traefik's router ${name} has them for port ${port}`,
      fix: `Give them a route with that port. ${IF_INTENDED}`,
    },
  ];
}

function droppedMiddlewares({ service, route, router }: Overlap): readonly Difference[] {
  return [...router.middlewares].flatMap(([name, settings]): Difference | [] => {
    const problem = (kind: string) =>
      `skip the middleware ${name} (${kind}) of Traefik's router ${router.name}`;
    if (settings === undefined) {
      const fix =
        "Give the route labels that replace the middleware, and then remove the router's labels.";
      // The route's own restriction may be that replacement.
      return {
        problem: problem("not defined in labels"),
        fix,
        ...(restrictsClients(route) ? ({ harm: "none" } as const) : {}),
      };
    }
    const gaps = gapsOf(settings, route, httpRoutesOf(service.spec));
    if (gaps[0] === undefined) return [];
    const keys = gaps.flatMap(({ key }) => key ?? []);
    const fix =
      keys.length < gaps.length
        ? "No label replaces it, so remove the route to leave the name with Traefik."
        : `Set ${someOf(keys)}.`;
    return { problem: problem(gaps[0].type), fix: `${fix} ${IF_INTENDED}` };
  });
}

/** Traefik gets a name until it has a certificate here. After that, a client can still send it any `Host` within TLS. */
function openRouter({ host, path, route, router, routers }: Overlap): readonly Difference[] {
  const sample = { host, path, isStranger: true } as const;
  if (!restrictsClients(route) || matchOf(router.rule, sample) !== "yes") return [];
  const restricts = (each: Router) => [...each.middlewares.values()].some(mayRestrict);
  if (routers.some((each) => restricts(each) && mayGet(each, sample, routers))) return [];
  return [
    {
      problem: `can bypass the route's password or address limit, because Traefik's router ${router.name} has none`,
      fix: "Give the router such a middleware too, or remove its labels.",
    },
  ];
}

/** Without any trusted network the requests fail, and `requestCauses` reports that. */
function untrustedProxies(snapshot: Snapshot, service: Service): readonly Difference[] {
  if (!isDefault(service)) return [];
  const subnet = findIngressNetwork(snapshot)?.ipam.config.find(
    (each) => !isOfIPv6(each.subnet),
  )?.subnet;
  if (subnet === undefined) return [];
  const names = [...entryPointsOf(service.spec)].flatMap(([name, { isBehindProxy, trusted }]) =>
    isBehindProxy && trusted.length > 0 && !trusted.some((network) => includes(network, subnet))
      ? name
      : [],
  );
  if (names.length === 0) return [];
  return [
    {
      problem: `Traefik does not trust the ingress subnet ${subnet} at ${someOf(names)}, so its address limits and logs see the proxies instead of the clients`,
      fix: `Add ${subnet} to proxyprotocol.trustedips of each entry point.`,
    },
  ];
}

/** `network` may be any text. */
function includes(network: string, subnet: string): boolean {
  const [address = "", length = ""] = network.split("/");
  const [first = "", ownLength] = subnet.split("/");
  return (
    isIPv4(address) &&
    /^\d+$/.test(length) &&
    Number(length) <= Number(ownLength) &&
    isWithin(first, network)
  );
}
