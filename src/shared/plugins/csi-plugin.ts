/** Calls a CSI plugin over its unix socket. Each call opens a connection, because the plugin may restart at any time. */
import { create, type DescMethod, type MessageShape } from "@bufbuild/protobuf";
import { ChannelCredentials } from "@grpc/grpc-js";
import { UnavailableError } from "../../base/errors.ts";
import type {
  Labels,
  NodeCSIInfo,
  Topology,
  VolumeAccessMode,
  VolumeInfo,
  VolumeSpec,
} from "../cluster/objects.ts";
import type { VolumeAssignment } from "../protocol/assignment.ts";
import { RpcClient } from "../protocol/rpc.ts";
import { capabilityOf, volumeInfoOf } from "./csi-values.ts";
import {
  Controller,
  ControllerGetCapabilitiesRequestSchema,
  ControllerPublishVolumeRequestSchema,
  ControllerServiceCapability_RPC_Type,
  ControllerUnpublishVolumeRequestSchema,
  CreateVolumeRequestSchema,
  DeleteVolumeRequestSchema,
  GetPluginCapabilitiesRequestSchema,
  Identity,
  Node,
  NodeGetCapabilitiesRequestSchema,
  NodeGetInfoRequestSchema,
  NodePublishVolumeRequestSchema,
  NodeServiceCapability_RPC_Type,
  NodeStageVolumeRequestSchema,
  NodeUnpublishVolumeRequestSchema,
  NodeUnstageVolumeRequestSchema,
  PluginCapability_Service_Type,
  ProbeRequestSchema,
} from "./gen/csi_pb.ts";
import type { ManagedPlugin } from "./plugins.ts";

/** A plugin may have to wait for its storage. Docker waits as long. */
const CALL_MS_MAX = 15_000;
/** On a node, the plugin may format a disk. */
const NODE_CALL_MS_MAX = 120_000;

/** Directories in the plugin, as Docker has them. The second one is the plugin's propagated mount. */
const STAGED = "/data/staged";
const PUBLISHED = "/data/published";

/** Secrets of a volume in plain text, by the plugin's names for them. */
export type PluginSecrets = Labels;

/** The plugin's part for the whole cluster, which the leading manager calls. */
export class ControllerPlugin {
  readonly #plugin: ManagedPlugin;

  constructor(plugin: ManagedPlugin) {
    this.#plugin = plugin;
  }

  /** Creates the volume, or finds the one that an earlier call created with this name. */
  create(spec: VolumeSpec, secrets: PluginSecrets): Promise<VolumeInfo> {
    return connected(this.#plugin, async (call) => {
      // A plugin without a controller has volumes that exist already.
      if (!(await hasController(call))) return { volumeID: spec.name };
      const { requiredBytes = 0, limitBytes = 0 } = spec.capacityRange ?? {};
      const { requisite = [], preferred = [] } = spec.accessibilityRequirements ?? {};
      const request = create(CreateVolumeRequestSchema, {
        name: spec.name,
        volumeCapabilities: [capabilityOf(spec.accessMode)],
        parameters: { ...spec.driver.options },
        secrets: { ...secrets },
        ...(requiredBytes + limitBytes === 0
          ? {}
          : {
              capacityRange: {
                requiredBytes: BigInt(requiredBytes),
                limitBytes: BigInt(limitBytes),
              },
            }),
        ...(requisite.length + preferred.length === 0
          ? {}
          : {
              accessibilityRequirements: {
                requisite: requisite.map(topologyMessage),
                preferred: preferred.map(topologyMessage),
              },
            }),
      });
      return volumeInfoOf((await call(Controller.method.createVolume, request)).volume);
    });
  }

  async delete({ volumeID }: VolumeInfo, secrets: PluginSecrets): Promise<void> {
    await connected(this.#plugin, async (call) => {
      if (!(await hasController(call))) return;
      const request = create(DeleteVolumeRequestSchema, {
        volumeId: volumeID,
        secrets: { ...secrets },
      });
      await call(Controller.method.deleteVolume, request);
    });
  }

  /** Makes the volume available to a node, which the plugin knows as `nodeID`. Resolves with data for the node. */
  publish(
    { volumeID, volumeContext }: VolumeInfo,
    target: { readonly nodeID: string; readonly accessMode: VolumeAccessMode },
    secrets: PluginSecrets,
  ): Promise<Labels> {
    return connected(this.#plugin, async (call) => {
      if (!(await publishes(call))) return {};
      const request = create(ControllerPublishVolumeRequestSchema, {
        volumeId: volumeID,
        nodeId: target.nodeID,
        volumeCapability: capabilityOf(target.accessMode),
        volumeContext: { ...volumeContext },
        secrets: { ...secrets },
      });
      return (await call(Controller.method.controllerPublishVolume, request)).publishContext;
    });
  }

  async unpublish({ volumeID }: VolumeInfo, nodeID: string, secrets: PluginSecrets): Promise<void> {
    await connected(this.#plugin, async (call) => {
      if (!(await publishes(call))) return;
      const request = create(ControllerUnpublishVolumeRequestSchema, {
        volumeId: volumeID,
        nodeId: nodeID,
        secrets: { ...secrets },
      });
      await call(Controller.method.controllerUnpublishVolume, request);
    });
  }
}

/** The plugin's part for one node, which the node itself calls. All calls can be repeated. */
export class NodePlugin {
  readonly #plugin: ManagedPlugin;

  constructor(plugin: ManagedPlugin) {
    this.#plugin = plugin;
  }

  info(pluginName: string): Promise<NodeCSIInfo> {
    return connected(this.#plugin, async (call) => {
      const answer = await call(Node.method.nodeGetInfo, create(NodeGetInfoRequestSchema));
      const { nodeId: nodeID, maxVolumesPerNode, accessibleTopology } = answer;
      const { segments = {} } = accessibleTopology ?? {};
      return {
        pluginName,
        nodeID,
        ...(maxVolumesPerNode > 0n ? { maxVolumesPerNode: Number(maxVolumesPerNode) } : {}),
        ...(Object.keys(segments).length === 0 ? {} : { accessibleTopology: { segments } }),
      };
    });
  }

  /** Mounts the volume. Resolves with its path on the host. `makeDirectory` creates one on the host. */
  mount(
    volume: VolumeAssignment,
    secrets: PluginSecrets,
    makeDirectory: (path: string) => Promise<void>,
  ): Promise<string> {
    const { id, volumeID, volumeContext, publishContext, accessMode } = volume;
    const shared = {
      volumeId: volumeID,
      volumeCapability: capabilityOf(accessMode),
      volumeContext: { ...volumeContext },
      publishContext: { ...publishContext },
      secrets: { ...secrets },
    };
    return connected(this.#plugin, async (call) => {
      const [stagingTargetPath, targetPath] = [`${STAGED}/${id}`, `${PUBLISHED}/${id}`];
      const isStaged = await stages(call);
      if (isStaged) {
        await makeDirectory(this.#plugin.hostPath(stagingTargetPath));
        const request = create(NodeStageVolumeRequestSchema, { ...shared, stagingTargetPath });
        await call(Node.method.nodeStageVolume, request);
      }
      await makeDirectory(this.#plugin.hostPath(PUBLISHED));
      const request = create(NodePublishVolumeRequestSchema, {
        ...shared,
        targetPath,
        ...(isStaged ? { stagingTargetPath } : {}),
      });
      await call(Node.method.nodePublishVolume, request);
      return this.#plugin.hostPath(targetPath);
    });
  }

  async unmount({ id, volumeID }: Pick<VolumeAssignment, "id" | "volumeID">): Promise<void> {
    await connected(this.#plugin, async (call) => {
      const unpublish = create(NodeUnpublishVolumeRequestSchema, {
        volumeId: volumeID,
        targetPath: `${PUBLISHED}/${id}`,
      });
      await call(Node.method.nodeUnpublishVolume, unpublish);
      if (!(await stages(call))) return;
      const unstage = create(NodeUnstageVolumeRequestSchema, {
        volumeId: volumeID,
        stagingTargetPath: `${STAGED}/${id}`,
      });
      await call(Node.method.nodeUnstageVolume, unstage);
    });
  }
}

type Call = <M extends DescMethod>(
  method: M,
  request: MessageShape<M["input"]>,
) => Promise<MessageShape<M["output"]>>;

/** Runs `work` with a connection to the plugin, once the plugin is ready. */
async function connected<T>(
  { socketPath }: ManagedPlugin,
  work: (call: Call) => Promise<T>,
): Promise<T> {
  const client = new RpcClient({
    addr: `unix:${socketPath}`,
    credentials: ChannelCredentials.createInsecure(),
    serverName: "localhost",
  });
  const call: Call = (method, request) => {
    const deadlineMs = method.parent.typeName === Node.typeName ? NODE_CALL_MS_MAX : CALL_MS_MAX;
    return client.unary(method, request, { deadlineMs });
  };
  try {
    const { ready } = await call(Identity.method.probe, create(ProbeRequestSchema));
    if (ready?.value === false) throw new UnavailableError("the plugin is not ready yet");
    return await work(call);
  } finally {
    client.close();
  }
}

async function hasController(call: Call): Promise<boolean> {
  const request = create(GetPluginCapabilitiesRequestSchema);
  const { capabilities } = await call(Identity.method.getPluginCapabilities, request);
  return capabilities.some(
    ({ type }) =>
      type.case === "service" &&
      type.value.type === PluginCapability_Service_Type.CONTROLLER_SERVICE,
  );
}

/** Whether a controller has to make a volume available to a node first, as it attaches a disk. */
async function publishes(call: Call): Promise<boolean> {
  if (!(await hasController(call))) return false;
  const request = create(ControllerGetCapabilitiesRequestSchema);
  const { capabilities } = await call(Controller.method.controllerGetCapabilities, request);
  const wanted = ControllerServiceCapability_RPC_Type.PUBLISH_UNPUBLISH_VOLUME;
  return capabilities.some(({ type }) => type.case === "rpc" && type.value.type === wanted);
}

/** Whether the node has to stage a volume before it publishes it, as it formats a disk. */
async function stages(call: Call): Promise<boolean> {
  const request = create(NodeGetCapabilitiesRequestSchema);
  const { capabilities } = await call(Node.method.nodeGetCapabilities, request);
  const wanted = NodeServiceCapability_RPC_Type.STAGE_UNSTAGE_VOLUME;
  return capabilities.some(({ type }) => type.case === "rpc" && type.value.type === wanted);
}

function topologyMessage({ segments = {} }: Topology) {
  return { segments: { ...segments } };
}
