/** The HTTP routers in the services' labels that get requests through Weft's proxy. Pure. */
import type { Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { matchOf, type Sample } from "./rule-matches.ts";
import { parseRule, type Rule } from "./rule-syntax.ts";
import {
  type EntryPoint,
  entryPointsOf,
  flagOf,
  labelSettings,
  listOf,
  type Settings,
  sections,
  startSettings,
} from "./traefik-settings.ts";

export interface Router {
  readonly name: string;
  readonly rule: Rule;
  readonly priority: number;
  /** Empty for all. */
  readonly entryPoints: readonly string[];
  readonly hasTLS: boolean;
  /** The service whose tasks get the requests, or else the one with the router's labels. */
  readonly target: Service;
  readonly port: number | undefined;
  /** Includes those of its entry points and chains. A middleware from a file has no settings. */
  readonly middlewares: ReadonlyMap<string, Settings | undefined>;
}

interface Definition {
  readonly name: string;
  readonly service: Service;
  readonly settings: Settings;
}

interface Configuration {
  readonly entryPoints: ReadonlyMap<string, EntryPoint>;
  readonly middlewares: ReadonlyMap<string, Definition>;
  readonly services: ReadonlyMap<string, Definition>;
}

export function routersOf(all: readonly Service[], traefik: ServiceSpec): readonly Router[] {
  const start = startSettings(traefik);
  const byDefault =
    start.get("providers.swarm.exposedbydefault") ?? start.get("providers.docker.exposedbydefault");
  // A damaged service may lack its spec.
  const enabled = all.filter(
    ({ spec }) => spec?.labels && flagOf(labelSettings(spec).get("enable") ?? byDefault) !== false,
  );
  const byName = (kind: string) =>
    new Map(definitions(enabled, kind).map((each) => [each.name, each]));
  const configuration = {
    entryPoints: entryPointsOf(traefik),
    middlewares: byName("middlewares"),
    services: byName("services"),
  };
  return definitions(enabled, "routers").flatMap((each) => routerOf(each, configuration) ?? []);
}

/** Whether the router may get the request, because no router with a higher priority surely does. */
export function mayGet(router: Router, sample: Sample, others: readonly Router[]): boolean {
  const isTaken = others.some(
    (other) => comesBefore(other, router) && matchOf(other.rule, sample) === "yes",
  );
  return !isTaken && matchOf(router.rule, sample) !== "no";
}

function comesBefore(a: Router, b: Router): boolean {
  if (a.priority <= b.priority || a.hasTLS !== b.hasTLS) return false;
  if (a.entryPoints.length === 0) return true;
  return b.entryPoints.length > 0 && b.entryPoints.every((name) => a.entryPoints.includes(name));
}

function definitions(services: readonly Service[], kind: string): readonly Definition[] {
  return services.flatMap((service) =>
    Array.from(sections(labelSettings(service.spec), `http.${kind}.`), ([name, settings]) => ({
      name,
      service,
      settings,
    })),
  );
}

function routerOf(
  { name, service, settings }: Definition,
  known: Configuration,
): Router | undefined {
  const text = settings.get("rule") ?? "";
  const rule = parseRule(text);
  const named = listOf(settings.get("entrypoints"));
  const entryPoints = (named.length > 0 ? named : [...known.entryPoints.keys()]).filter(
    (each) => known.entryPoints.get(each)?.isBehindProxy !== false,
  );
  if (rule === undefined || (named.length > 0 && entryPoints.length === 0)) return undefined;
  const [backendName] = listOf(settings.get("service"));
  const backend =
    backendName === undefined
      ? definitions([service], "services")[0]
      : known.services.get(backendName);
  const inherited = entryPoints.flatMap((each) => known.entryPoints.get(each)?.middlewares ?? []);
  return {
    name,
    rule,
    priority: Number(settings.get("priority")) || text.length,
    entryPoints,
    hasTLS: flagOf(settings.get("tls")) ?? sections(settings, "tls.").size > 0,
    target: backend?.service ?? service,
    port: Number(backend?.settings.get("loadbalancer.server.port")) || undefined,
    middlewares: withChains([...inherited, ...listOf(settings.get("middlewares"))], known),
  };
}

function withChains(
  first: readonly string[],
  { middlewares }: Configuration,
): Router["middlewares"] {
  // The loop also visits the names that it adds, each once.
  const names = new Set(first);
  for (const name of names)
    for (const member of listOf(middlewares.get(name)?.settings.get("chain.middlewares")))
      names.add(member);
  return new Map([...names].map((name) => [name, middlewares.get(name)?.settings]));
}
