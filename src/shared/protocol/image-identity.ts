/** The identity of an image, from the Engine's description of it. */
import { createHash } from "node:crypto";
import type { PinnedImage } from "../cluster/objects.ts";
import type { DockerImage } from "../docker/engine-objects.ts";

export function identityOf(image: DockerImage): PinnedImage {
  return { id: image.Id, content: contentOf(image), architecture: image.Architecture };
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
