/** Gets everything that a task's container needs to this node: its image, files, volumes and networks. */

import { UnavailableError } from "../../../base/errors.ts";
import type { Mount, StartStep, Task } from "../../../shared/cluster/objects.ts";
import type { TemplateNode } from "../../../shared/cluster/tasks/template.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import { hostHasIPv6 } from "../../datapath/index.ts";
import type { ContainerConfig, Engine } from "../../engine/engine.ts";
import { placeholderNetworkOf } from "../engine-networks.ts";
import type { FactReader } from "../facts.ts";
import { TaskImage, type TaskImageComponents, type TaskImageEvents } from "../images/task-image.ts";
import type { NodeVolumes } from "../node-volumes.ts";
import { ProjectDirectories } from "../project-files/project-directories.ts";
import { containerConfigOf } from "./container-config.ts";
import type { TaskFiles } from "./task-files.ts";
import { requireEndOfRestores, requireImagesFiles, requireSoleWriter } from "./volume-checks.ts";

export interface ContainerPreparationComponents extends TaskImageComponents {
  readonly facts: FactReader;
  readonly nodeID: string;
  readonly engine: Engine;
  readonly files: TaskFiles;
  readonly volumes: Pick<NodeVolumes, "provide">;
}

interface PreparationEvents extends TaskImageEvents {
  readonly onStep: (step: StartStep) => void;
}

export class ContainerPreparation {
  readonly #components: ContainerPreparationComponents;
  readonly #image: TaskImage;
  readonly #directories: ProjectDirectories;
  readonly #onStep: PreparationEvents["onStep"];

  constructor(components: ContainerPreparationComponents, events: PreparationEvents) {
    this.#onStep = events.onStep;
    this.#components = components;
    this.#directories = new ProjectDirectories(components);
    this.#image = new TaskImage(components, events);
  }

  /** Resolves with the configuration of the container, which can then be created. */
  async prepare(assignment: TaskAssignment, signal: AbortSignal): Promise<ContainerConfig> {
    const { task } = assignment;
    this.#onStep("files");
    const node = this.#node();
    const files = await this.provideFiles(task);
    this.#onStep("volumes");
    const volumes = await this.#components.volumes.provide(assignment);
    const config = containerConfigOf(task, node, { files, volumes });
    const mounts = await this.#components.files.withPacks(task, config.mounts);
    this.#onStep("image");
    const image = await this.#image.provide(assignment, node.platform.architecture, signal);
    this.#onStep("networks");
    await this.#provideNetworks(task);
    this.#onStep("container");
    requireSoleWriter(task, this.#components.facts.now.tasks.values());
    await this.#directories.prepare(task);
    await requireImagesFiles(this.#components.engine, mounts);
    return { ...config, mounts, image };
  }

  /** Copies the release's files into the volumes of the project's directories. Call it just before the start. */
  async copyProjectFiles(task: Task): Promise<void> {
    await this.#directories.copy(task, async () => {
      const files = await this.provideFiles(task);
      const { mounts } = containerConfigOf(task, this.#node(), { files });
      return await this.#components.files.withPacks(task, mounts);
    });
  }

  /** Resolves with the mounts of the task's secrets and configs. */
  async provideFiles(task: Task): Promise<readonly Mount[]> {
    return await this.#components.files.provide(task, this.#node());
  }

  requireEndOfRestores(task: Task): void {
    requireEndOfRestores(task, this.#components.facts.now.tasks.values(), () => this.#node());
  }

  /** This node, as templates in a spec refer to it. */
  #node(): TemplateNode {
    const { facts, nodeID } = this.#components;
    const { description } = facts.now;
    if (description === undefined) throw new UnavailableError("this node is not described yet");
    const { hostname, platform } = description;
    return { nodeID, hostname, platform };
  }

  async #provideNetworks(task: Task): Promise<void> {
    const { facts, engine } = this.#components;
    for (const { network } of task.networksAttachments) {
      const { mesh, ipv6 = hostHasIPv6() } = facts.now;
      const known = placeholderNetworkOf(mesh, network, ipv6);
      if (known === undefined) {
        throw new UnavailableError(`network ${network.name} is not known here yet`);
      }
      await engine.ensureNetwork(known);
    }
    for (const network of task.localNetworks ?? []) await engine.ensureLocalNetwork(network);
  }
}
