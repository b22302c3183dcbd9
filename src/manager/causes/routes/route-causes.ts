/** Host names of a service that some or all nodes do not serve. */

import { onceForEach } from "../../../base/data/memo.ts";
import { wildcardOver } from "../../../shared/certificates/server-certificate.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, ProxyProblem, Service } from "../../../shared/cluster/objects.ts";
import { emptyHeaderWarnings } from "../../../shared/cluster/routes/header-labels.ts";
import {
  type HttpRoute,
  httpRoutesOf,
  keyIn,
  portsOfRoutes,
  portsTakenFromProxy,
  routeNames,
} from "../../../shared/cluster/routes/http-labels.ts";
import { authSecretsOf, htpasswdFix } from "../../store/queries/route-users.ts";
import { type Cause, cause } from "../cause.ts";
import { type Subject } from "../subject.ts";
import { namesOf, someOf } from "../words.ts";
import { proxyCause } from "./proxy-causes.ts";

export function routeCauses(subject: Subject): readonly Cause[] {
  const routes = httpRoutesOf(subject.service.spec);
  if (routes.length === 0) return [];
  return [
    ...takenPorts(subject, routes),
    ...takenNames(subject, routes),
    ...closedRoutes(subject),
    ...routes.flatMap((route) => redirectLoop(subject, route)),
    ...reportedProblems(subject, routes),
    ...emptyHeaderWarnings(subject.service.spec.labels, routes).map((problem) =>
      cause({ kind: "label", severity: "warning", problem, fix: "", harm: "none" }),
    ),
  ];
}

function closedRoutes({ snapshot, service }: Subject): readonly Cause[] {
  return authSecretsOf(snapshot, service.spec).flatMap(({ route, name, users }) =>
    typeof users === "string"
      ? cause({
          kind: "proxy",
          severity: "failing",
          problem: `requests for ${someOf(routeNames(route))} get 503, because the secret ${name} ${users}`,
          fix: htpasswdFix(name),
        })
      : [],
  );
}

/** The services that publish each of the proxy's ports. */
const publishersOf = onceForEach((services: readonly Service[]) =>
  Map.groupBy(
    services.flatMap(({ spec }) =>
      portsTakenFromProxy(spec).map(({ publishedPort }) => ({ publishedPort, name: spec.name })),
    ),
    ({ publishedPort }) => publishedPort,
  ),
);

function takenPorts(
  { snapshot, service }: Subject,
  routes: readonly HttpRoute[],
): readonly Cause[] {
  return portsOfRoutes(routes).flatMap((port) => {
    const names = publishersOf(snapshot.list("service"))
      .get(port)
      ?.map(({ name }) => name);
    if (names === undefined) return [];
    // A default service gets the same clients through its own ports, until it hands them over.
    const isHandover =
      routes.every(({ isDefault }) => isDefault) && names.includes(service.spec.name);
    return cause({
      kind: "port-conflict",
      severity: "failing",
      problem: `port ${port}/tcp of the proxy is published by service ${someOf(names)}`,
      fix: `Stop publishing that port, and give that service a label ${LABELS.httpHost.name} if it needs one. The proxy then takes the port.`,
      ports: [`tcp/${port}`],
      ...(isHandover ? { harm: "none" } : {}),
    });
  });
}

/** The service that gets the requests of each name and path. Nodes prefer the lowest ID. */
const ownersOf = onceForEach((services: readonly Service[]) => {
  const owners = new Map<string, Service>();
  for (const service of services) {
    for (const name of httpRoutesOf(service.spec).flatMap(routeNames)) {
      if (service.id <= (owners.get(name) ?? service).id) owners.set(name, service);
    }
  }
  return owners;
});

/** The API cannot refuse these, because a later service of the deploy may have the target. */
function redirectLoop({ snapshot }: Subject, route: HttpRoute): readonly Cause[] {
  const { redirect, strip } = route.options ?? {};
  if (redirect === undefined) return [];
  const target = redirect.replace(/^\w*:?\/\//, "") + (strip ? "" : (route.path ?? ""));
  const [host = "", ...segments] = target.split("/");
  const owners = ownersOf(snapshot.list("service"));
  const names = [wildcardOver(host), host].flatMap((name) =>
    [name, ...segments].map((_, at, parts) => parts.slice(0, at + 1).join("/")),
  );
  const reached = names.findLast((name) => owners.has(name));
  if (reached === undefined || !routeNames(route).includes(reached)) return [];
  const problem = `requests for ${reached} are redirected without end, because that route has ${target} too`;
  const fix = `Give ${target} a route of its own, or change ${keyIn(route, LABELS.httpRedirect)}.`;
  return [cause({ kind: "proxy", severity: "failing", problem, fix })];
}

/** The API refuses these, but earlier versions have stored them. */
function takenNames(
  { snapshot, service }: Subject,
  routes: readonly HttpRoute[],
): readonly Cause[] {
  const owners = ownersOf(snapshot.list("service"));
  const byOwner = Map.groupBy(routes.flatMap(routeNames), (name) => owners.get(name) ?? service);
  return Array.from(byOwner).flatMap(([owner, names]) =>
    owner.id === service.id
      ? []
      : cause({
          kind: "label",
          severity: "failing",
          isLasting: true,
          problem: `service ${owner.spec.name} gets the requests for ${someOf(names)}`,
          fix: `Remove the name from one of the labels ${LABELS.httpHost.name}, or give one service another ${LABELS.httpPath.name}.`,
        }),
  );
}

const readyNodes = onceForEach((nodes: readonly Node[]) =>
  nodes.filter((each) => nodeStateOf(each).kind === "ready"),
);

/** Equal problems of several nodes are one. One pass over the nodes serves all services. */
const problemsOf = onceForEach((nodes: readonly Node[]) => {
  const reports = readyNodes(nodes).flatMap((node) =>
    (node.description?.proxyProblems ?? []).map((problem) => ({ node, problem })),
  );
  return [...Map.groupBy(reports, ({ problem }) => JSON.stringify(problem)).values()];
});

function reportedProblems(
  { snapshot, service }: Subject,
  routes: readonly HttpRoute[],
): readonly Cause[] {
  return problemsOf(snapshot.list("node")).flatMap((reports) => {
    const problem = reports[0]?.problem;
    if (problem === undefined || !concerns(problem, service.id, routes)) return [];
    const nodes = reports.map(({ node }) => node);
    const found = proxyCause(
      problem,
      nodes.map(({ id }) => id),
    );
    return { ...found, problem: `on ${namesOf(nodes)}: ${found.problem}` };
  });
}

function concerns(problem: ProxyProblem, serviceID: string, routes: readonly HttpRoute[]): boolean {
  if (problem.kind === "access-log") return false;
  if (problem.kind === "route") return problem.serviceID === serviceID;
  if ("port" in problem) return portsOfRoutes(routes).includes(problem.port);
  if (!("hosts" in problem)) return true;
  return routes.some(
    ({ tls, hosts }) => tls !== "off" && problem.hosts.some((host) => hosts.includes(host)),
  );
}
