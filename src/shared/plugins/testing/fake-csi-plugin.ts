/** A CSI plugin for tests, on a unix socket. Its volumes are directories, and each node can mount them. */
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { create, type DescMethod, type DescService, type MessageShape } from "@bufbuild/protobuf";
import {
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type sendUnaryData,
  status,
  type UntypedServiceImplementation,
} from "@grpc/grpc-js";
import { defined } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import { serviceDefinition } from "../../protocol/rpc.ts";
import {
  Controller,
  ControllerServiceCapability_RPC_Type,
  type CreateVolumeRequest,
  Identity,
  Node,
  NodeServiceCapability_RPC_Type,
  PluginCapability_Service_Type,
} from "../gen/csi_pb.ts";
import type { ManagedPlugin } from "../plugins.ts";

export interface FakeCSIPluginInit {
  readonly socketPath: string;
  /** The directory with a subdirectory for each volume. */
  readonly storage: string;
  /** The plugin's ID of its node. */
  readonly nodeID: string;
  /** Segments of the node's topology. New volumes have the topology that was asked for. */
  readonly topology?: Readonly<Record<string, string>>;
  readonly onCreate?: (request: CreateVolumeRequest) => void;
  readonly maxVolumesPerNode?: number;
  /** Mounts a directory of the storage at a path, or makes it reachable there in another way. */
  readonly mount: (source: string, target: string) => Promise<void>;
  readonly unmount: (target: string) => Promise<void>;
}

type Answers = Readonly<Record<string, (request: never) => unknown>>;

/** `await using plugin = await FakeCSIPlugin.listen(…)`. */
export class FakeCSIPlugin implements AsyncDisposable {
  /** As "CreateVolume data" or "NodePublishVolume vol-data". */
  readonly calls: string[] = [];
  /** The secrets of the last call that had any. */
  secrets: Readonly<Record<string, string>> = {};
  /** Errors of later calls, by the call's name. */
  readonly failures = new Map<string, string>();
  readonly #init: FakeCSIPluginInit;
  readonly #server = new Server();

  private constructor(init: FakeCSIPluginInit) {
    this.#init = init;
    this.#add(Identity, this.#identity());
    this.#add(Controller, this.#controller());
    this.#add(Node, this.#node());
  }

  static async listen(init: FakeCSIPluginInit): Promise<FakeCSIPlugin> {
    const plugin = new FakeCSIPlugin(init);
    await new Promise<void>((resolve, reject) => {
      plugin.#server.bindAsync(
        `unix:${init.socketPath}`,
        ServerCredentials.createInsecure(),
        (error) => (error === null ? resolve() : reject(error)),
      );
    });
    return plugin;
  }

  /** The plugin as its host finds it, with the plugin's own paths below `root`. */
  at(root: string): ManagedPlugin {
    return { socketPath: this.#init.socketPath, hostPath: (path) => join(root, path) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.forceShutdown();
  }

  #identity(): Answers {
    const service = (type: PluginCapability_Service_Type) => ({
      type: { case: "service" as const, value: { type } },
    });
    return {
      probe: () => ({ ready: { value: true } }),
      getPluginCapabilities: () => ({
        capabilities: [
          service(PluginCapability_Service_Type.CONTROLLER_SERVICE),
          service(PluginCapability_Service_Type.VOLUME_ACCESSIBILITY_CONSTRAINTS),
        ],
      }),
    };
  }

  #controller(): Answers {
    const { storage } = this.#init;
    const rpc = (type: ControllerServiceCapability_RPC_Type) => ({
      type: { case: "rpc" as const, value: { type } },
    });
    return {
      controllerGetCapabilities: () => ({
        capabilities: [
          rpc(ControllerServiceCapability_RPC_Type.CREATE_DELETE_VOLUME),
          rpc(ControllerServiceCapability_RPC_Type.PUBLISH_UNPUBLISH_VOLUME),
        ],
      }),
      createVolume: async (request: CreateVolumeRequest) => {
        this.#init.onCreate?.(request);
        const volumeId = `vol-${request.name}`;
        await mkdir(join(storage, volumeId), { recursive: true });
        return {
          volume: {
            volumeId,
            capacityBytes: request.capacityRange?.requiredBytes ?? 0n,
            volumeContext: { ...request.parameters },
            accessibleTopology: request.accessibilityRequirements?.requisite ?? [],
          },
        };
      },
      deleteVolume: async ({ volumeId }: { readonly volumeId: string }) => {
        await rm(join(storage, volumeId), { recursive: true, force: true });
        return {};
      },
      controllerPublishVolume: ({ nodeId }: { readonly nodeId: string }) => ({
        publishContext: { device: `disk-of-${nodeId}` },
      }),
      controllerUnpublishVolume: () => ({}),
    };
  }

  #node(): Answers {
    const { storage, nodeID: nodeId, topology, maxVolumesPerNode = 0 } = this.#init;
    return {
      nodeGetInfo: () => ({
        nodeId,
        maxVolumesPerNode: BigInt(maxVolumesPerNode),
        ...defined({ accessibleTopology: topology && { segments: { ...topology } } }),
      }),
      nodeGetCapabilities: () => {
        const type = NodeServiceCapability_RPC_Type.STAGE_UNSTAGE_VOLUME;
        return { capabilities: [{ type: { case: "rpc", value: { type } } }] };
      },
      nodeStageVolume: () => ({}),
      nodeUnstageVolume: () => ({}),
      nodePublishVolume: async (request: {
        readonly volumeId: string;
        readonly targetPath: string;
      }) => {
        await this.#init.mount(join(storage, request.volumeId), request.targetPath);
        return {};
      },
      nodeUnpublishVolume: async ({ targetPath }: { readonly targetPath: string }) => {
        await this.#init.unmount(targetPath);
        return {};
      },
    };
  }

  #add(service: DescService, answers: Answers): void {
    const handlers: UntypedServiceImplementation = {};
    for (const method of service.methods) {
      const answer = answers[method.localName] as (request: unknown) => unknown;
      handlers[method.localName] = (
        { request }: ServerUnaryCall<unknown, MessageShape<DescMethod["output"]>>,
        respond: sendUnaryData<MessageShape<DescMethod["output"]>>,
      ) => {
        this.#note(method.name, request as CallRequest);
        const failure = this.failures.get(method.name);
        const answered =
          failure === undefined
            ? Promise.resolve(answer(request))
            : Promise.reject(new Error(failure));
        answered.then(
          (value) => respond(null, create(method.output, value as Record<string, unknown>)),
          (error: unknown) => respond({ code: status.INTERNAL, details: messageOf(error) }),
        );
      };
    }
    this.#server.addService(serviceDefinition(service), handlers);
  }

  #note(name: string, { name: volume, volumeId, nodeId, secrets = {} }: CallRequest): void {
    if (Object.keys(secrets).length > 0) this.secrets = secrets;
    if (/Capabilities$|^Probe$|Info$/.test(name)) return;
    this.calls.push([name, volume ?? volumeId, nodeId].filter(Boolean).join(" "));
  }
}

interface CallRequest {
  readonly name?: string;
  readonly volumeId?: string;
  readonly nodeId?: string;
  readonly secrets?: Readonly<Record<string, string>>;
}
