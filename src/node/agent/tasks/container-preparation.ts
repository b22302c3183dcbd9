/** Gets everything that a task's container needs to this node: its image, files, volumes and networks. */
import { UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Mount, Task } from "../../../shared/cluster/objects.ts";
import type { TemplateNode } from "../../../shared/cluster/template.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import { hostHasIPv6 } from "../../datapath/index.ts";
import type { ContainerConfig, Runtime } from "../../runtime/runtime.ts";
import { runtimeNetworkOf } from "../engine-networks.ts";
import type { FactReader } from "../facts.ts";
import type { NodeVolumes } from "../node-volumes.ts";
import { containerConfigOf } from "./container-config.ts";
import type { TaskFiles } from "./task-files.ts";

export interface ContainerPreparationComponents {
  readonly facts: FactReader;
  readonly nodeID: string;
  readonly runtime: Runtime;
  readonly files: TaskFiles;
  readonly volumes: Pick<NodeVolumes, "provide">;
  readonly log: Logger;
}

export class ContainerPreparation {
  readonly #components: ContainerPreparationComponents;
  readonly #onPullFailed: (reason: string) => void;
  /** The image is on this node: a repeated preparation does not pull it again. */
  #hasImage = false;

  /** `onPullFailed`: the task gets the local image, which may be out of date. */
  constructor(components: ContainerPreparationComponents, onPullFailed: (reason: string) => void) {
    this.#components = components;
    this.#onPullFailed = onPullFailed;
  }

  /** Resolves with the configuration of the container, which can then be created. */
  async prepare(assignment: TaskAssignment, signal: AbortSignal): Promise<ContainerConfig> {
    const { task } = assignment;
    const config = containerConfigOf(task, this.#node(), {
      files: await this.provideFiles(task),
      volumes: await this.#components.volumes.provide(assignment),
    });
    await this.#provideImage(config.image, assignment, signal);
    await this.#provideNetworks(task);
    return config;
  }

  /** Resolves with the mounts of the task's secrets and configs. */
  async provideFiles(task: Task): Promise<readonly Mount[]> {
    return await this.#components.files.provide(task, this.#node());
  }

  /** This node, as templates in a spec refer to it. */
  #node(): TemplateNode {
    const { facts, nodeID } = this.#components;
    const { description } = facts.now;
    if (description === undefined) throw new UnavailableError("this node is not described yet");
    const { hostname, platform } = description;
    return { nodeID, hostname, platform };
  }

  async #provideImage(
    image: string,
    { task, registryAuth }: TaskAssignment,
    signal: AbortSignal,
  ): Promise<void> {
    const { log, runtime } = this.#components;
    await runtime.ensureImage(image, {
      signal,
      onProgress: (text) => log.debug("pulling", { image, text }),
      registryAuth,
      acceptLocal: this.#hasImage,
      onPullFailed: (reason, isExpected) => {
        const fields = { service: task.serviceAnnotations.name, task: task.id, image, reason };
        log.warn("the image cannot be pulled; the local one is used", fields);
        if (!isExpected) this.#onPullFailed(reason);
      },
    });
    this.#hasImage = true;
  }

  async #provideNetworks(task: Task): Promise<void> {
    const { facts, runtime } = this.#components;
    for (const { network } of task.networksAttachments) {
      const { mesh, ipv6 = hostHasIPv6() } = facts.now;
      const known = runtimeNetworkOf(mesh, network, ipv6);
      if (known === undefined) {
        throw new UnavailableError(`network ${network.name} is not known here yet`);
      }
      await runtime.ensureNetwork(known);
    }
    for (const network of task.localNetworks ?? []) await runtime.ensureLocalNetwork(network);
  }
}
