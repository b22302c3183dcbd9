/** Which tasks may use a cluster volume at the same time. */
import type { Task, VolumeAccessMode, VolumeAttachment } from "../objects.ts";

/** One task's use of a volume. */
export interface VolumeUse {
  readonly nodeID: string;
  readonly isReadOnly: boolean;
}

export function volumeUseOf({ nodeID, spec }: Task, { target }: VolumeAttachment): VolumeUse {
  const mount = spec.containerSpec.mounts?.find((each) => each.target === target);
  return { nodeID: nodeID ?? "", isReadOnly: mount?.readOnly === true };
}

/** Whether the access mode allows this use beside the others. */
export function allowsUse(
  { scope, sharing }: VolumeAccessMode,
  { nodeID, isReadOnly }: VolumeUse,
  others: readonly VolumeUse[],
): boolean {
  if (scope === "single" && others.some((use) => use.nodeID !== nodeID)) return false;
  if (sharing === "none") return others.length === 0;
  if (sharing === "readonly") return isReadOnly;
  return sharing === "all" || isReadOnly || others.every((use) => use.isReadOnly);
}
