/** Finds labels that are wrong, misspelled or on the wrong object. Each problem is one sentence with its fix. Pure. */

import { onceForEach } from "../../../base/data/memo.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { nearestName } from "../../../base/text/typos.ts";
import type { Labels, ServiceSpec } from "../objects.ts";
import { openRouteProblemsOf, routeProblemsOf } from "../routes/http-labels.ts";
import { plainOf } from "./label.ts";
import { CONTAINER_RULES, type Container, type Rules, SERVICE_RULES } from "./label-rules.ts";
import { CONTAINER_PREFIX, LABELS, labelAt, labelsOn, PREFIX } from "./label-table.ts";
import { KEY_LENGTH_MAX, meantContainerLabel, meantLabel } from "./misspelled-keys.ts";

/** The service's own labels come first, then its containers'. */
export const serviceLabelProblems = onceForEach((spec: ServiceSpec): readonly string[] => [
  ...ownLabelProblems(spec),
  ...containerLabelProblems(spec.taskTemplate.containerSpec, spec.labels),
]);

export function ownLabelProblems(spec: ServiceSpec): readonly string[] {
  return [
    ...Object.keys(spec.labels).flatMap((key) => serviceProblem(spec, key) ?? []),
    ...routeProblemsOf(spec),
    ...openRouteProblemsOf(spec),
  ];
}

/** Containers may have copies of their service's labels. */
export function containerLabelProblems(
  container: Container,
  ofService: Labels = {},
): readonly string[] {
  return Object.entries(container.labels ?? {}).flatMap(([key, text]) => {
    const isHarmless = Object.hasOwn(ofService, key) || plainOf(text) === "";
    const misplaced = isHarmless ? undefined : misplacedServiceLabel("containers", key);
    return misplaced ?? containerProblem(container, key) ?? [];
  });
}

/** The labels of services on a container that is no task. */
export function serviceLabelsOnContainer(
  labels: Readonly<Record<string, unknown>>,
): readonly string[] {
  return Object.entries(labels)
    .filter(([, text]) => typeof text === "string" && plainOf(text) !== "")
    .flatMap(([key]) => misplacedServiceLabel("containers", key) ?? []);
}

/** Networks and nodes have no labels for Weft. */
export function misplacedLabels(place: "networks" | "nodes", labels: Labels): readonly string[] {
  return Object.keys(labels).flatMap(
    (key) => misplacedServiceLabel(place, key) ?? misplacedContainerLabel(place, key) ?? [],
  );
}

/**
 * Refuses a problem, unless the stored object has it already and must stay usable. A warning would not do: Docker's CLI
 * prints none for nodes, networks, and new services of a stack.
 */
export function refuseNewProblems(
  problems: readonly string[],
  stored: readonly string[] = [],
): void {
  const known = new Set(stored);
  const problem = problems.find((one) => !known.has(one));
  if (problem !== undefined) throw new InvalidParameterError(problem);
}

function serviceProblem(spec: ServiceSpec, key: string): string | undefined {
  if (labelAt(key)?.place === "service") return useProblem(spec, key, SERVICE_RULES);
  const meant = meantLabel(key) ?? key;
  if (meant !== key) return `label ${shown(key)} has no effect: write ${meant}`;
  const misplaced = misplacedContainerLabel("services", key);
  if (misplaced !== undefined || !key.startsWith(PREFIX)) return misplaced;
  return `unknown label ${key}. ${labelAdvice(key, "service", PREFIX)}`;
}

function containerProblem(container: Container, key: string): string | undefined {
  if (labelAt(key)?.place === "container") {
    const problem = useProblem(container, key, CONTAINER_RULES);
    return problem && `container ${problem}`;
  }
  const meant = meantContainerLabel(key);
  if (meant !== undefined)
    return `container label ${JSON.stringify(key)} has no effect: write ${meant}`;
  if (!key.startsWith(CONTAINER_PREFIX)) return undefined;
  return `unknown container label ${key}. ${labelAdvice(key, "container", CONTAINER_PREFIX)}`;
}

/** Other programs' words for the parts of labels. By spelling alone, `https` would lead to `hsts`, which binds browsers for a year. */
const OWN_WORDS = new Map([
  ["https", "tls"],
  ["ssl", "tls"],
  ["domain", "host"],
  ["cron", "schedule"],
  ["tz", "zone"],
]);

function labelAdvice(key: string, place: "service" | "container", prefix: string): string {
  const names = labelsOn(place).map(({ name }) => name.slice(prefix.length));
  const parts = key.slice(prefix.length, KEY_LENGTH_MAX).split(".");
  const typed = parts.map((part) => OWN_WORDS.get(part.toLowerCase()) ?? part).join(".");
  const nearest = nearestName(typed, names);
  const question = nearest === undefined ? "" : `Did you mean ${prefix}${nearest}? `;
  return `${question}All labels are in reference/labels.md`;
}

/** A label in its right place has a wrong value, or does not fit the rest of its object. */
function useProblem<Owner extends { readonly labels?: Labels | undefined }>(
  owner: Owner,
  key: string,
  rules: Rules<Owner>,
): string | undefined {
  const label = labelAt(key);
  const reading = label?.readingOf(owner.labels, key);
  if (label === undefined || reading?.isSet !== true) return undefined;
  if (reading.problem !== undefined) {
    // The errors of Docker's options have no example.
    const example = label.place === "container" ? `. Example: ${label.example}` : "";
    return `label ${key}: ${reading.problem}${example}`;
  }
  const needed = labelAt(label.needs ?? "");
  if (needed !== undefined && !needed.isSet(owner.labels)) {
    return `label ${key} has no effect without ${needed.name}: remove it, or add for example ${needed.name}="${needed.example}"`;
  }
  return rules.get(label)?.(owner, key, reading.stored ?? "");
}

function misplacedContainerLabel(place: string, key: string): string | undefined {
  const meant = meantContainerLabel(key);
  if (meant === undefined) return undefined;
  const fix = `set ${meant === key ? "it" : meant} on the service's containers, with --container-label or under labels beside deploy in a stack file`;
  return `label ${shown(key)} has no effect on ${place}: ${fix}`;
}

function misplacedServiceLabel(place: string, key: string): string | undefined {
  const isForPorts = place === "containers" && key.startsWith(`${PREFIX}publish.`);
  const meant = meantLabel(key) ?? (isForPorts ? key : undefined);
  if (meant === undefined) return undefined;
  const fix = `set ${meant === key ? "it" : meant} on the service, with --label or under deploy.labels in a stack file`;
  const isDefault = place === "nodes" && meant === LABELS.publishAddress.name;
  const other = isDefault ? ", or start that node's daemon with --publish-default-address" : "";
  return `label ${shown(key)} has no effect on ${place}: ${fix}${other}`;
}

/** Quotes make spaces visible. */
function shown(key: string): string {
  return /^[\w./-]+$/.test(key) ? key : JSON.stringify(key);
}
