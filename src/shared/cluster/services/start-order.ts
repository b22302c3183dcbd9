/** The label `weft.after`: the services that a service names, and cycles among them. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Service, ServiceSpec } from "../objects.ts";

/** `docker stack deploy` sets it on each service. */
const STACK_LABEL = "com.docker.stack.namespace";

export function stackOf({
  labels,
}: {
  readonly labels: Partial<ServiceSpec["labels"]>;
}): string | undefined {
  return labels[STACK_LABEL];
}

/** The full names that a name in the label may stand for, in lower case. The stack's own service comes first. */
export function fullNames(spec: ServiceSpec, name: string): readonly string[] {
  const stack = stackOf(spec);
  const names = stack === undefined ? [name] : [`${stack}_${name}`, name];
  return names.map((each) => each.toLowerCase());
}

const byName = onceForEach(
  (services: readonly Service[]) =>
    new Map(services.map((service) => [service.spec.name.toLowerCase(), service])),
);

/** The service that a name in the label stands for. Undefined if it does not exist. */
export function serviceMeant(
  services: readonly Service[],
  spec: ServiceSpec,
  name: string,
): Service | undefined {
  return fullNames(spec, name).flatMap((each) => byName(services).get(each) ?? [])[0];
}

/** The shortest cycle that writing this spec would close, from its name to its name. Undefined without one. */
export function cycleThrough(
  services: readonly Service[],
  written: ServiceSpec,
): readonly string[] | undefined {
  const specs = new Map(
    [...services.map(({ spec }) => spec), written].map((spec) => [spec.name.toLowerCase(), spec]),
  );
  // The loop also visits the entries that it adds.
  const paths = new Map([[written, [written.name]]]);
  for (const [spec, path] of paths) {
    for (const name of LABELS.after.of(spec.labels)) {
      const [next] = fullNames(spec, name).flatMap((each) => specs.get(each) ?? []);
      if (next === written) return [...path, written.name];
      if (next !== undefined && !paths.has(next)) paths.set(next, [...path, next.name]);
    }
  }
  return undefined;
}
