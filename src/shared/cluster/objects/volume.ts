/** Cluster volumes: storage that a CSI plugin provides to tasks on several nodes. */
import type { NodeID, SecretID, VolumeID } from "../../../base/ids.ts";
import type { Labels, ObjectMeta } from "./meta.ts";

/** Regions, zones and the like, each with its value, as a plugin names them. */
export interface Topology {
  readonly segments?: Labels;
}

export interface VolumeAccessMode {
  readonly scope: "single" | "multi";
  readonly sharing: "none" | "readonly" | "onewriter" | "all";
  /** One of the two is set. */
  readonly mountVolume?: { readonly fsType?: string; readonly mountFlags?: readonly string[] };
  readonly blockVolume?: Readonly<Record<string, never>>;
}

export const VOLUME_AVAILABILITIES = ["active", "pause", "drain"] as const;

export interface VolumeSecret {
  /** The plugin's name for it. */
  readonly key: string;
  readonly secret: SecretID;
}

export interface VolumeSpec {
  readonly name: string;
  readonly labels: Labels;
  /** The name of a CSI plugin, and parameters for it. */
  readonly driver: { readonly name: string; readonly options: Labels };
  /** Tasks that mount `group:NAME` get any volume with this group. */
  readonly group?: string;
  readonly accessMode: VolumeAccessMode;
  readonly accessibilityRequirements?: {
    readonly requisite?: readonly Topology[];
    readonly preferred?: readonly Topology[];
  };
  readonly capacityRange?: { readonly requiredBytes?: number; readonly limitBytes?: number };
  readonly secrets?: readonly VolumeSecret[];
  /** `pause`: no new tasks. `drain`: its tasks end as well. */
  readonly availability: (typeof VOLUME_AVAILABILITIES)[number];
}

/** The volume as its plugin created it. */
export interface VolumeInfo {
  readonly volumeID: string;
  readonly capacityBytes?: number;
  /** For all later calls to the plugin. */
  readonly volumeContext?: Labels;
  /** Empty if all nodes can reach the volume. */
  readonly accessibleTopology?: readonly Topology[];
}

/**
 * - pending-publish: the plugin has not made the volume available to the node yet.
 * - published: the node may mount it.
 * - pending-node-unpublish: the node has to unmount it.
 * - pending-controller-unpublish: the plugin has not taken it back yet.
 */
export type PublishState =
  | "pending-publish"
  | "published"
  | "pending-node-unpublish"
  | "pending-controller-unpublish";

export interface PublishStatus {
  readonly nodeID: NodeID;
  readonly state: PublishState;
  /** The plugin's own ID of the node, which is needed after the node's removal. Versions before 0.3.0 store none. */
  readonly pluginNodeID?: string;
  /** From the plugin, for the node. */
  readonly publishContext?: Labels;
}

export interface Volume extends ObjectMeta {
  readonly id: VolumeID;
  /** Written by the API. */
  readonly spec: VolumeSpec;
  /** Set when users remove the volume. The plugin deletes it first. Written by the API. */
  readonly pendingDelete?: true;
  /** Absent until the plugin has created the volume. Written by `volumes`, as the fields below. */
  readonly info?: VolumeInfo;
  /** The nodes that the volume is available to, or was. */
  readonly publishStatus?: readonly PublishStatus[];
  /** Why the plugin's last call failed. */
  readonly problem?: string;
}

/** A volume that a task mounts. */
export interface VolumeAttachment {
  readonly id: VolumeID;
  /** As in the mount: the volume's name, or `group:NAME`. */
  readonly source: string;
  readonly target: string;
}
