/** Finds the services and nodes that a question to `/weft/why` is about. */
import { NotFoundError } from "../../../../base/errors.ts";
import { suggestion } from "../../../../base/text/typos.ts";
import { nodeName } from "../../../../manager/causes/words.ts";
import { findService } from "../../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Node, Service } from "../../../../shared/cluster/objects.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";

export interface Scope {
  readonly services: readonly Service[];
  readonly nodes: readonly Node[];
  readonly isCluster?: true;
}

export function scopeOf(snapshot: Snapshot, query: URLSearchParams): Scope {
  const [name, service] = [query.get("name"), query.get("service")];
  if (name !== null) return named(snapshot, name);
  if (service !== null) return { services: [findSuggestedService(snapshot, service)], nodes: [] };
  return { services: snapshot.list("service"), nodes: snapshot.list("node"), isCluster: true };
}

/**
 * A name stands for both the service and the stack that have it, so that neither hides the other's failure. Nodes come
 * next. The prefix of a service's ID comes last, because a short name such as "db" may be one by chance.
 */
function named(snapshot: Snapshot, name: string): Scope {
  const isNamed = (other: string | undefined) => other?.toLowerCase() === name.toLowerCase();
  const [allServices, allNodes] = [snapshot.list("service"), snapshot.list("node")];
  const services = allServices.filter((service) => standsFor(name, service));
  if (services.length > 0) return { services, nodes: [] };
  const nodes = allNodes.filter(({ id, spec, description }) =>
    [id, spec.name, description?.hostname].some(isNamed),
  );
  if (nodes.length > 0) return { services: [], nodes };
  const others = [
    ...allServices.flatMap(({ spec }) => stackOf(spec) ?? []),
    ...allNodes.map(nodeName),
  ];
  return { services: [findSuggestedService(snapshot, name, others)], nodes: [] };
}

/** Whether the name is that of the service or of its stack. */
export function standsFor(name: string, { spec }: Service): boolean {
  return [spec.name, stackOf(spec)].some((own) => own?.toLowerCase() === name.toLowerCase());
}

/** The services that a name stands for in `weft why`. A node's name is refused. */
export function servicesNamed(snapshot: Snapshot, name: string): readonly Service[] {
  const { services } = named(snapshot, name);
  if (services.length === 0) throw new NotFoundError(`${name} is a node: name a stack or service`);
  return services;
}

/** As `findService`. The error for an unknown name suggests the nearest one, also among the given nodes and stacks. */
export function findSuggestedService(
  snapshot: Snapshot,
  reference: string,
  nodesAndStacks?: readonly string[],
): Service {
  try {
    return findService(snapshot, reference);
  } catch (cause) {
    if (!(cause instanceof NotFoundError)) throw cause;
    const names = snapshot
      .list("service")
      .map(({ spec }) => spec.name)
      .concat(nodesAndStacks ?? []);
    const kinds = nodesAndStacks === undefined ? "service" : "node, stack or service";
    throw new NotFoundError(`${kinds} ${reference} not found${suggestion(reference, names)}`, {
      cause,
    });
  }
}
