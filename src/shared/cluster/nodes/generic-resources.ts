/**
 * Generic resources, such as GPUs: parsed from a node's configuration, claimed for a task, and named in its environment.
 * Pure. The rules are SwarmKit's (api/genericresource).
 */
import { InvalidParameterError } from "../../../base/errors.ts";
import type { GenericResource } from "../objects.ts";

type Resources = readonly GenericResource[];

/** Docker's text for the variables, and a kind's name in it. */
const VARIABLE_PREFIX = "DOCKER_RESOURCE_";

/** A kind in Docker's form: `gpu=2` is a number of equal ones, `gpu=UUID` names one of them. */
const TERM = /^\s*([^=\s]+)\s*=\s*([^=\s]+)\s*$/;

/** Reads `KIND=VALUE` terms. A kind has one number, or any number of names. */
export function parseGenericResources(terms: readonly string[]): Resources {
  const valuesByKind = new Map<string, string[]>();
  for (const term of terms) {
    const [, kind, value] = TERM.exec(term) ?? [];
    if (kind === undefined || value === undefined) {
      throw new InvalidParameterError(`"${term}" is not KIND=VALUE, such as gpu=2 or gpu=UUID`);
    }
    valuesByKind.set(kind, [...(valuesByKind.get(kind) ?? []), value]);
  }
  return [...valuesByKind].flatMap(([kind, values]) => resourcesOf(kind, values));
}

function resourcesOf(kind: string, values: readonly string[]): Resources {
  const [first = ""] = values;
  if (values.length === 1 && /^\d{1,15}$/.test(first)) {
    return [{ discreteResourceSpec: { kind, value: Number(first) } }];
  }
  if (values.some((value) => /^[-+]?\d+$/.test(value))) {
    throw new InvalidParameterError(
      `the resource ${kind} has the values ${values.join(", ")}: give one number, or names only`,
    );
  }
  return [...new Set(values)].map((value) => ({ namedResourceSpec: { kind, value } }));
}

export function kindOf({ discreteResourceSpec, namedResourceSpec }: GenericResource): string {
  return discreteResourceSpec?.kind ?? namedResourceSpec?.kind ?? "";
}

/**
 * The resources that a task gets from those that a node offers and other tasks do not use. Undefined if they are not
 * enough. A task requests numbers only.
 */
export function claimResources(
  offered: Resources,
  used: Resources,
  wanted: Resources,
): Resources | undefined {
  const claimed: GenericResource[] = [];
  for (const { discreteResourceSpec } of wanted) {
    if (discreteResourceSpec === undefined) return undefined;
    const { kind, value } = discreteResourceSpec;
    const ofKind = offered.filter((resource) => kindOf(resource) === kind);
    const taken = [...used, ...claimed].filter((resource) => kindOf(resource) === kind);
    const given = claimOf(kind, value, ofKind, taken);
    if (given === undefined) return undefined;
    claimed.push(...given);
  }
  return claimed;
}

/** Whether a node that has changed still has a task's resources, beside those that other tasks use. */
export function stillOffers(offered: Resources, used: Resources, assigned: Resources): boolean {
  return assigned.every((resource) =>
    resource.namedResourceSpec === undefined
      ? claimResources(offered, used, [resource]) !== undefined
      : offered.some((each) => textOf(each) === textOf(resource)),
  );
}

function claimOf(
  kind: string,
  wanted: number,
  offered: Resources,
  taken: Resources,
): Resources | undefined {
  const [first] = offered;
  if (first === undefined) return undefined;
  if (wanted <= 0) return [];
  if (first.discreteResourceSpec !== undefined) {
    const used = taken.reduce((sum, each) => sum + (each.discreteResourceSpec?.value ?? 0), 0);
    const isEnough = wanted <= first.discreteResourceSpec.value - used;
    return isEnough ? [{ discreteResourceSpec: { kind, value: wanted } }] : undefined;
  }
  const names = new Set(taken.map(({ namedResourceSpec }) => namedResourceSpec?.value));
  const free = offered.filter(({ namedResourceSpec }) => !names.has(namedResourceSpec?.value));
  return free.length < wanted ? undefined : free.slice(0, wanted);
}

/** The variables that tell a task's programs what they got, such as `DOCKER_RESOURCE_GPU=UUID1,UUID2`. */
export function resourceVariables(assigned: Resources): readonly string[] {
  const valuesByKind = new Map<string, string[]>();
  for (const resource of assigned) {
    const { discreteResourceSpec, namedResourceSpec } = resource;
    const kind = kindOf(resource).toUpperCase();
    const value = String(discreteResourceSpec?.value ?? namedResourceSpec?.value ?? "");
    valuesByKind.set(kind, [...(valuesByKind.get(kind) ?? []), value]);
  }
  return [...valuesByKind].map(([kind, values]) => `${VARIABLE_PREFIX}${kind}=${values.join(",")}`);
}

/** The node's own configuration replaces what its Engine offers of the same kinds. */
export function mergedResources(ofEngine: Resources, configured: Resources): Resources {
  const kinds = new Set(configured.map(kindOf));
  const others = ofEngine.filter((resource) => !kinds.has(kindOf(resource)));
  return [...others, ...configured].toSorted((a, b) => (textOf(a) < textOf(b) ? -1 : 1));
}

/** The Engine lists kinds in random order, and the node's description must stay equal. */
function textOf(resource: GenericResource): string {
  return `${kindOf(resource)}=${resource.namedResourceSpec?.value ?? ""}`;
}
