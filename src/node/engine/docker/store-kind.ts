import type { EngineInfo } from "../../../shared/docker/engine-objects.ts";

/** Whether the Engine keeps its images in containerd's store, and not in the classic one. */
export function hasContainerdStore({ DriverStatus }: Pick<EngineInfo, "DriverStatus">): boolean {
  return DriverStatus.flat().includes("io.containerd.snapshotter.v1");
}
