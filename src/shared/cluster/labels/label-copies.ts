/** The labels that the store and the tasks get of those that a user has typed. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Labels, ServiceSpec } from "../objects.ts";
import { headerLabelsOf } from "../routes/header-labels.ts";
import { httpRoutesOf } from "../routes/http-labels.ts";
import { sameValue } from "../same-value.ts";
import type { Place } from "./label.ts";
import { labelAt, PREFIX } from "./label-table.ts";

/** The spec with Weft's labels in a form that the previous release reads too: see `Reading.stored`. */
export function withStoredLabels(spec: ServiceSpec): ServiceSpec {
  const { taskTemplate } = spec;
  const stored = { ...spec, labels: storedLabels("service", withExplicitHeaders(spec)) };
  const { labels } = taskTemplate.containerSpec;
  if (labels === undefined) return stored;
  const containerSpec = {
    ...taskTemplate.containerSpec,
    labels: storedLabels("container", labels),
  };
  return { ...stored, taskTemplate: { ...taskTemplate, containerSpec } };
}

function withExplicitHeaders(spec: ServiceSpec): Labels {
  const headers = httpRoutesOf(spec).flatMap(({ name }) => headerLabelsOf(spec.labels, name));
  return {
    ...spec.labels,
    ...Object.fromEntries(headers.map(({ key, text = "" }) => [key, text])),
  };
}

function storedLabels(place: Place, labels: Labels): Labels {
  const entries = Object.entries(labels).flatMap(([key, typed]) => {
    const label = labelAt(key);
    const text = label?.place === place ? label.readingOf(labels, key)?.stored : typed;
    return text === undefined ? [] : [[key, text] as const];
  });
  return Object.fromEntries(entries);
}

const forWeft = onceForEach(
  (labels: Labels): Labels =>
    Object.fromEntries(Object.entries(labels).filter(([key]) => key.startsWith(PREFIX))),
);

/** Tasks that share their labels also share the result, and its parsed settings. */
const mergedWith = onceForEach((service: Labels) =>
  onceForEach((task: Labels): Labels => {
    if (sameValue(forWeft(task), forWeft(service))) return task;
    const own = Object.entries(task).filter(([key]) => !key.startsWith(PREFIX));
    return { ...Object.fromEntries(own), ...forWeft(service) };
  }),
);

/** A task's labels with the service's current labels for Weft. The same object if it has them already. */
export function withServiceLabels(task: Labels, service: Labels): Labels {
  return mergedWith(service)(task);
}
