/** The identity of an image, from the Engine's description of it. */
import { createHash } from "node:crypto";
import type { PinnedImage } from "../cluster/objects.ts";
import type { DockerImage } from "../docker/engine-objects.ts";
import { isExportName } from "../docker/export-names.ts";

export function identityOf(image: DockerImage): PinnedImage {
  return { id: image.Id, content: contentOf(image), architecture: image.Architecture };
}

/**
 * Whether a loaded image is the pinned one. Engines before 25 leave the start interval of a health check out of their
 * description. So the pin may lack it, or this description. `startInterval` is that of the image's own configuration.
 */
export function isPinned(
  image: DockerImage,
  pin: PinnedImage,
  startInterval: number | undefined,
): boolean {
  if (image.Id === pin.id) return true;
  const { Config } = image;
  return [Config.Healthcheck.StartInterval ?? startInterval, undefined].some((StartInterval) => {
    const Healthcheck = { ...Config.Healthcheck, StartInterval };
    return contentOf({ ...image, Config: { ...Config, Healthcheck } }) === pin.content;
  });
}

/** Whether the Engine knows that the image is in a registry. With containerd's store, Engines before 29.2 never do. */
export function isFromRegistry(image: DockerImage): boolean {
  return (
    hasRegistryDigest(image) ||
    image.Identity.Pull.some(({ Repository }) => !isExportName(Repository))
  );
}

/** Whether the classic store has the image from a registry. containerd's store lists each image's own ID as its digest. */
export function hasRegistryDigest({
  Id,
  RepoDigests,
}: Pick<DockerImage, "Id" | "RepoDigests">): boolean {
  return RepoDigests.some((name) => !name.endsWith(`@${Id}`) && !isExportName(name));
}

/**
 * The classic image store takes an image's ID from its configuration, and containerd's store from its manifest. This
 * digest is equal in both. It covers the layers and the settings that a container takes from the image.
 */
function contentOf({ Created, Architecture, RootFS, Config }: DockerImage): string {
  const { Env, Entrypoint, Cmd, User, WorkingDir, StopSignal, Healthcheck } = Config;
  const { Test, Interval, Timeout, Retries, StartPeriod, StartInterval } = Healthcheck;
  const keys = [Config.ExposedPorts, Config.Volumes].map((set) => Object.keys(set).sort());
  const labels = Object.keys(Config.Labels).sort();
  const content = [
    // Engines differ in how they write a time, and a missing one.
    Math.max(0, Date.parse(Created) || 0),
    Architecture,
    RootFS.Layers,
    [Env, Entrypoint, Cmd, User, WorkingDir, StopSignal, ...keys],
    [Test, ...[Interval, Timeout, Retries, StartPeriod, StartInterval].map((value) => value ?? 0)],
    labels.map((name) => [name, Config.Labels[name]]),
  ];
  return createHash("sha256").update(JSON.stringify(content)).digest("hex");
}
