/** Names the settings in which two specs of a service differ. Pure. */
import type { ServiceSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { inOneForm } from "../../shared/cluster/tasks/task-dirty.ts";

/** The stack file's words for the fields whose own names do not say enough. */
const WORDS: Readonly<Record<string, string>> = {
  pinnedImage: "image",
  env: "environment",
  args: "command",
  mounts: "volumes",
  endpointSpec: "ports",
  mode: "replicas",
};

/** The changed settings, as "image" or "restart_policy". The values stay out, because they can be passwords. */
export function changedSettings(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const [old, next] = [levelsOf(before), levelsOf(after)];
  const fields = old.flatMap((level, at) =>
    Object.keys({ ...level, ...next[at] }).filter((key) => !sameValue(level[key], next[at]?.[key])),
  );
  return [...new Set(fields.map((key) => WORDS[key] ?? snakeCase(key)))].toSorted();
}

function levelsOf({
  taskTemplate,
  ...service
}: ServiceSpec): readonly Readonly<Record<string, unknown>>[] {
  const { containerSpec, ...task } = inOneForm(taskTemplate);
  // Docker's CLI copies the image's name into this label.
  const labels = { ...service.labels, "com.docker.stack.image": "" };
  return [{ ...service, labels }, task, { ...containerSpec }];
}

function snakeCase(key: string): string {
  return key.replaceAll(/[A-Z]+/g, (letters) => `_${letters.toLowerCase()}`);
}
