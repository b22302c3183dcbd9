/** Compares a copied definition with the one in Weft, so that a repeated copy names what has changed since. Pure. */

import { isRecord, type Json } from "../../base/data/decode.ts";
import { PREFIX } from "../../shared/cluster/labels/label-table.ts";
import type { SwarmServiceSpec } from "../../shared/docker/swarm-objects.ts";

/** Parts that a message names. It counts the others. */
const NAMED_MAX = 3;

/** The parts that differ, as "ContainerSpec.Image". Undefined if none does. */
export function definitionChanges(copied: Json, here: Json): string | undefined {
  const parts = differing(copied, here, "");
  const named = parts.slice(0, NAMED_MAX).join(", ");
  const more = parts.length - NAMED_MAX;
  if (parts.length === 0) return undefined;
  return more > 0 ? `${named} and ${more} more` : named;
}

function differing(a: unknown, b: unknown, path: string): readonly string[] {
  if (isEmpty(a) && isEmpty(b)) return [];
  if (Array.isArray(a) && Array.isArray(b) && a.length === b.length) {
    return a.some((each, at) => differing(each, b[at], path).length > 0) ? [path] : [];
  }
  if (isRecord(a) && isRecord(b)) {
    const keys = new Set([...Object.keys(a), ...Object.keys(b)]);
    return [...keys].flatMap((key) =>
      differing(a[key], b[key], path === "" ? key : `${path}.${key}`),
    );
  }
  // An absent object may be one whose fields are all empty.
  if (isRecord(a ?? {}) && isRecord(b ?? {})) return differing(a ?? {}, b ?? {}, path);
  return a === b ? [] : [path];
}

/** Whether a value is empty. Some versions of the Engine leave out empty fields, and others do not. */
function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === "" || value === 0 || value === false) {
    return true;
  }
  return typeof value === "object" && Object.values(value).every(isEmpty);
}

/**
 * A service's definition with names in place of IDs, which differ between clusters, and without what only one of the
 * clusters needs.
 */
export function comparable(spec: SwarmServiceSpec, networks: ReadonlyMap<string, string>): Json {
  const { raw: task, ContainerSpec: container, Networks } = spec.TaskTemplate;
  return {
    ...spec.raw,
    Labels: Object.fromEntries(
      Object.entries(spec.Labels).filter(([label]) => !label.startsWith(PREFIX)),
    ),
    TaskTemplate: {
      ...task,
      ContainerSpec: {
        ...container.raw,
        Secrets: container.Secrets.map(({ raw }) => ({ ...raw, SecretID: "" })),
        Configs: container.Configs.map(({ raw }) => ({ ...raw, ConfigID: "" })),
      },
      Networks: Networks?.map(({ raw, Target }) => ({
        ...raw,
        Target: networks.get(Target) ?? Target,
      })),
    },
  };
}
