/** Cluster volumes as Docker's JSON has them (api/types/volume: cluster_volume.go). */

import { defined, present } from "../../../base/data/defined.ts";
import {
  type Decoded,
  labels,
  optional,
  required,
  struct,
  text,
  textOf,
  unlessEmpty,
} from "../../../shared/cluster/objects/schema.ts";
import {
  clusterVolumeSpec,
  publishStatus,
  type Volume,
  volumeInfo,
} from "../../../shared/cluster/objects.ts";
import { encodeMeta } from "./meta.ts";

export const volumeCreateRequest = struct("volume.CreateOptions", {
  name: required("Name", text, ""),
  driver: required("Driver", text, ""),
  driverOpts: required("DriverOpts", labels, {}),
  labels: required("Labels", labels, {}),
  /** Absent for a volume of the Engine. */
  clusterVolumeSpec: optional("ClusterVolumeSpec", clusterVolumeSpec),
});
export type VolumeCreateRequest = Decoded<typeof volumeCreateRequest>;

/** Docker changes nothing but the availability. An empty one keeps the present one. */
export const volumeUpdateRequest = struct("volume.UpdateOptions", {
  spec: optional(
    "Spec",
    struct("volume.ClusterVolumeSpec", {
      availability: unlessEmpty("Availability", textOf("volume.Availability")),
    }),
  ),
});
export type VolumeUpdateRequest = Decoded<typeof volumeUpdateRequest>;

export function encodeVolume(volume: Volume) {
  const { spec, info, publishStatus: status = [], createdAt } = volume;
  return {
    ClusterVolume: {
      ...encodeMeta(volume),
      Spec: clusterVolumeSpec.encode(spec),
      ...present({ PublishStatus: status.map((each) => publishStatus.encode(each)) }),
      ...defined({ Info: info && volumeInfo.encode(info) }),
    },
    CreatedAt: createdAt,
    Driver: spec.driver.name,
    Labels: spec.labels,
    Mountpoint: "",
    Name: spec.name,
    Options: spec.driver.options,
    Scope: "global",
  };
}
