import { NotFoundError } from "../../../base/errors.ts";
import { type DockerImage, decodeImage } from "../../../shared/docker/engine-objects.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import type { EngineClient } from "./engine-client.ts";

/** The name may also be an image's ID. Undefined if the Engine lacks the image. */
export async function inspectImage(
  client: EngineClient,
  name: string,
): Promise<DockerImage | undefined> {
  try {
    const path = `/images/${encodeURIComponent(imageByName(name))}/json`;
    return decodeImage(await client.call("GET", path, { isUnversioned: true }));
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
}
