/** Cluster volumes as Docker's JSON has them (api/types/volume: cluster_volume.go). */
import type { SecretID } from "../../../base/ids.ts";
import {
  type PublishStatus,
  type Topology,
  VOLUME_AVAILABILITIES,
  type Volume,
  type VolumeAccessMode,
  type VolumeInfo,
  type VolumeSecret,
  type VolumeSpec,
} from "../../../shared/cluster/objects.ts";
import { encodeMeta } from "./meta.ts";
import {
  type Codec,
  int64,
  labels,
  list,
  oneOf,
  optional,
  required,
  struct,
  text,
  textOf,
  unlessEmpty,
} from "./schema.ts";

export const topology: Codec<Topology> = struct<Topology>("volume.Topology", {
  segments: unlessEmpty("Segments", labels),
});

const accessMode: Codec<VolumeAccessMode> = struct<VolumeAccessMode>("volume.AccessMode", {
  scope: required("Scope", oneOf("volume.Scope", ["single", "multi"]), "single"),
  sharing: required(
    "Sharing",
    oneOf("volume.SharingMode", ["none", "readonly", "onewriter", "all"]),
    "none",
  ),
  mountVolume: optional(
    "MountVolume",
    struct<NonNullable<VolumeAccessMode["mountVolume"]>>("volume.TypeMount", {
      fsType: unlessEmpty("FsType", text),
      mountFlags: unlessEmpty("MountFlags", list(text)),
    }),
  ),
  blockVolume: optional("BlockVolume", struct<Record<string, never>>("volume.TypeBlock", {})),
});

const secret: Codec<VolumeSecret> = struct<VolumeSecret>("volume.Secret", {
  key: required("Key", text, ""),
  secret: required("Secret", text as Codec<SecretID>, "" as SecretID),
});

/** The access mode of a request may be missing, which is an error of its own. */
export type ClusterVolumeSpec = Pick<
  VolumeSpec,
  "group" | "accessibilityRequirements" | "capacityRange" | "secrets" | "availability"
> & { readonly accessMode?: VolumeAccessMode };

export const clusterVolumeSpec: Codec<ClusterVolumeSpec> = struct<ClusterVolumeSpec>(
  "volume.ClusterVolumeSpec",
  {
    group: unlessEmpty("Group", text),
    accessMode: optional("AccessMode", accessMode),
    accessibilityRequirements: unlessEmpty(
      "AccessibilityRequirements",
      struct<NonNullable<VolumeSpec["accessibilityRequirements"]>>("volume.TopologyRequirement", {
        requisite: unlessEmpty("Requisite", list(topology)),
        preferred: unlessEmpty("Preferred", list(topology)),
      }),
    ),
    capacityRange: unlessEmpty(
      "CapacityRange",
      struct<NonNullable<VolumeSpec["capacityRange"]>>("volume.CapacityRange", {
        requiredBytes: unlessEmpty("RequiredBytes", int64),
        limitBytes: unlessEmpty("LimitBytes", int64),
      }),
    ),
    secrets: unlessEmpty("Secrets", list(secret)),
    availability: required(
      "Availability",
      oneOf("volume.Availability", VOLUME_AVAILABILITIES),
      "active",
    ),
  },
);

export interface VolumeCreateRequest {
  readonly name: string;
  readonly driver: string;
  readonly driverOpts: VolumeSpec["driver"]["options"];
  readonly labels: VolumeSpec["labels"];
  /** Absent for a volume of the Engine. */
  readonly clusterVolumeSpec?: ClusterVolumeSpec;
}

export const volumeCreateRequest: Codec<VolumeCreateRequest> = struct<VolumeCreateRequest>(
  "volume.CreateOptions",
  {
    name: required("Name", text, ""),
    driver: required("Driver", text, ""),
    driverOpts: required("DriverOpts", labels, {}),
    labels: required("Labels", labels, {}),
    clusterVolumeSpec: optional("ClusterVolumeSpec", clusterVolumeSpec),
  },
);

export interface VolumeUpdateRequest {
  readonly spec?: { readonly availability?: string };
}

/** Docker changes nothing but the availability. An empty one keeps the present one. */
export const volumeUpdateRequest: Codec<VolumeUpdateRequest> = struct<VolumeUpdateRequest>(
  "volume.UpdateOptions",
  {
    spec: optional(
      "Spec",
      struct<NonNullable<VolumeUpdateRequest["spec"]>>("volume.ClusterVolumeSpec", {
        availability: unlessEmpty("Availability", textOf("volume.Availability")),
      }),
    ),
  },
);

const publishStatus = struct<Omit<PublishStatus, "pluginNodeID">>("volume.PublishStatus", {
  nodeID: required("NodeID", text as Codec<PublishStatus["nodeID"]>, "" as PublishStatus["nodeID"]),
  state: required(
    "State",
    textOf("volume.PublishState") as Codec<PublishStatus["state"]>,
    "pending-publish",
  ),
  publishContext: unlessEmpty("PublishContext", labels),
});

const volumeInfo: Codec<VolumeInfo> = struct<VolumeInfo>("volume.Info", {
  capacityBytes: unlessEmpty("CapacityBytes", int64),
  volumeContext: unlessEmpty("VolumeContext", labels),
  volumeID: required("VolumeID", text, ""),
  accessibleTopology: unlessEmpty("AccessibleTopology", list(topology)),
});

export function encodeVolume(volume: Volume) {
  const { spec, info, publishStatus: status = [], createdAt } = volume;
  return {
    ClusterVolume: {
      ...encodeMeta(volume),
      Spec: clusterVolumeSpec.encode(spec),
      ...(status.length === 0
        ? {}
        : { PublishStatus: status.map((each) => publishStatus.encode(each)) }),
      ...(info === undefined ? {} : { Info: volumeInfo.encode(info) }),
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
