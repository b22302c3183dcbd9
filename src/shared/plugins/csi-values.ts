/** Converts cluster volumes to the messages of CSI plugins, and back. Pure. */
import { create } from "@bufbuild/protobuf";
import { present } from "../../base/data/defined.ts";
import { SystemError } from "../../base/errors.ts";
import type { VolumeAccessMode, VolumeInfo } from "../cluster/objects.ts";
import {
  VolumeCapability_AccessMode_Mode as Mode,
  type Volume,
  type VolumeCapability,
  VolumeCapabilitySchema,
} from "./gen/csi_pb.ts";

/** By scope and sharing. CSI has no mode for several writers on one node alone: the volume is attached there once. */
const MODES: Readonly<
  Record<VolumeAccessMode["scope"], Readonly<Record<VolumeAccessMode["sharing"], Mode>>>
> = {
  single: {
    none: Mode.SINGLE_NODE_WRITER,
    readonly: Mode.SINGLE_NODE_READER_ONLY,
    onewriter: Mode.SINGLE_NODE_WRITER,
    all: Mode.SINGLE_NODE_WRITER,
  },
  multi: {
    // One task at a time, on any node.
    none: Mode.MULTI_NODE_SINGLE_WRITER,
    readonly: Mode.MULTI_NODE_READER_ONLY,
    onewriter: Mode.MULTI_NODE_SINGLE_WRITER,
    all: Mode.MULTI_NODE_MULTI_WRITER,
  },
};

export function capabilityOf(mode: VolumeAccessMode): VolumeCapability {
  const { scope, sharing, blockVolume, mountVolume = {} } = mode;
  const { fsType = "", mountFlags = [] } = mountVolume;
  return create(VolumeCapabilitySchema, {
    accessMode: { mode: MODES[scope][sharing] },
    accessType:
      blockVolume === undefined
        ? { case: "mount", value: { fsType, mountFlags: [...mountFlags] } }
        : { case: "block", value: {} },
  });
}

export function volumeInfoOf(volume: Volume | undefined): VolumeInfo {
  if (volume === undefined || volume.volumeId === "") {
    throw new SystemError("the plugin has named no volume");
  }
  const { volumeId: volumeID, capacityBytes, volumeContext, accessibleTopology } = volume;
  return {
    volumeID,
    ...(capacityBytes > 0n ? { capacityBytes: Number(capacityBytes) } : {}),
    ...(Object.keys(volumeContext).length === 0 ? {} : { volumeContext }),
    ...present({ accessibleTopology: accessibleTopology.map(({ segments }) => ({ segments })) }),
  };
}
