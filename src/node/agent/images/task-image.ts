/** Chooses and gets a task's image: the registry's, else the pinned one, else the node's own of that name. */
import { isTemporary, messageOf, NotFoundError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import { architectureOf } from "../../../shared/cluster/nodes/architecture.ts";
import type { ImageCopy, PinnedImage } from "../../../shared/cluster/objects.ts";
import { architectureError } from "../../../shared/cluster/stored-texts.ts";
import type { TaskAssignment } from "../../../shared/protocol/assignment.ts";
import type { Engine } from "../../engine/engine.ts";
import type { NodeImages } from "./node-images.ts";

export interface TaskImageComponents {
  readonly engine: Pick<Engine, "ensureImage">;
  readonly images: Pick<NodeImages, "provide" | "has" | "notePull" | "pinOf">;
  readonly log: Logger;
}

export interface TaskImageEvents {
  /** The task gets a local image, which may be out of date. */
  readonly onPullFailed: (reason: string) => void;
  /** The progress of a copy from another node. Undefined when it has ended. */
  readonly onCopy: (copy: ImageCopy | undefined) => void;
}

export class TaskImage {
  readonly #components: TaskImageComponents;
  readonly #events: TaskImageEvents;
  /** The result of the first pull. A repeated preparation does not pull again. */
  #pull: "pulled" | "failed" | undefined;
  /** The reason why the node's own image may be out of date. */
  #failure: string | undefined;

  constructor(components: TaskImageComponents, events: TaskImageEvents) {
    this.#components = components;
    this.#events = events;
  }

  /** Resolves with the name or ID from which the container is created. `machine` is the node's architecture. */
  async provide(assignment: TaskAssignment, machine: string, signal: AbortSignal): Promise<string> {
    const chosen = await this.#choose(assignment, machine, signal);
    const isOwn = chosen === assignment.task.spec.containerSpec.image;
    if (isOwn && this.#failure !== undefined) this.#events.onPullFailed(this.#failure);
    return chosen;
  }

  async #choose(assignment: TaskAssignment, machine: string, signal: AbortSignal): Promise<string> {
    const { images } = this.#components;
    const { pinnedImage, containerSpec } = assignment.task.spec;
    const name = containerSpec.image;
    if (pinnedImage === undefined) return await this.#pullOrCopy(assignment, machine, signal);
    // No registry knows an image by its ID, or has a build.
    if (this.#pull !== "failed" && name !== pinnedImage.id && !isBuildName(name))
      await this.#ensure(assignment, signal, true);
    if (this.#pull === "pulled") return name;
    if (pinnedImage.isSpare && (await images.has(name))) return name;
    if (pinnedImage.architecture !== architectureOf(machine)) {
      if (await images.has(name)) return name;
      throw missing(name, architectureError(pinnedImage.architecture, architectureOf(machine)));
    }
    try {
      return await this.#copy(images, name, pinnedImage, signal);
    } catch (error) {
      if (isTemporary(error) || signal.aborted) throw error;
      if (!(await images.has(name))) throw missing(name, messageOf(error));
      this.#failure = messageOf(error);
      return name;
    }
  }

  /**
   * Pulls the image, or copies it from another node. The cluster has a copy of an image with a digest, if its registry
   * needs a login.
   */
  async #pullOrCopy(
    assignment: TaskAssignment,
    machine: string,
    signal: AbortSignal,
  ): Promise<string> {
    const { images, log } = this.#components;
    const { image } = assignment.task.spec.containerSpec;
    try {
      await this.#ensure(assignment, signal, false);
      return image;
    } catch (refusal) {
      if (!(refusal instanceof NotFoundError) || assignment.registryAuth === undefined)
        throw refusal;
      const pin = images.pinOf(image);
      if (pin?.architecture !== architectureOf(machine)) throw refusal;
      log.info("the image cannot be pulled; the cluster's copy is used", {
        image,
        reason: refusal,
      });
      return await this.#copy(images, image, pin, signal).catch((error: unknown) => {
        if (isTemporary(error) || signal.aborted) throw error;
        throw new NotFoundError(`${refusal.message}; ${messageOf(error)}`, { cause: error });
      });
    }
  }

  async #copy(
    images: Pick<NodeImages, "provide">,
    name: string,
    image: PinnedImage,
    signal: AbortSignal,
  ): Promise<string> {
    let hasBegun = false;
    const onProgress = (copy: ImageCopy) => {
      hasBegun = true;
      this.#events.onCopy(copy);
    };
    try {
      return await images.provide(name, image, { signal, onProgress });
    } finally {
      if (hasBegun) this.#events.onCopy(undefined);
    }
  }

  async #ensure(
    { task, registryAuth }: TaskAssignment,
    signal: AbortSignal,
    hasSubstitute: boolean,
  ): Promise<void> {
    const { log, engine, images } = this.#components;
    const { image } = task.spec.containerSpec;
    let pull: "pulled" | "failed" = "pulled";
    await engine.ensureImage(image, {
      signal,
      onProgress: (text) => log.debug("pulling", { image, text }),
      registryAuth,
      acceptLocal: this.#pull !== undefined,
      hasSubstitute,
      onAdded: () => images.notePull(image),
      onPullFailed: (reason, isUnpublished) => {
        pull = "failed";
        const fields = { service: task.serviceAnnotations.name, task: task.id, image, reason };
        log.warn("the image cannot be pulled; the local one is used", fields);
        if (!isUnpublished) this.#failure = reason;
      },
    });
    this.#pull = pull;
  }
}

/** Begins with Docker's text. */
function missing(name: string, reason: string): NotFoundError {
  return new NotFoundError(`No such image: ${name} (${reason})`);
}
