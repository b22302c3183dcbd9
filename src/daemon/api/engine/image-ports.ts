/** The ports that images expose. An image with a known ID never changes, so the Engine is asked once. */

import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { type EngineProxy, jsonOf } from "./engine-proxy.ts";

/** The maximum of remembered images. The Engine is asked again about others. */
const IMAGES_MAX = 1_000;

export class ImagePorts {
  readonly #engine: Pick<EngineProxy, "get">;
  readonly #known = new Map<string, readonly string[]>();

  constructor(engine: Pick<EngineProxy, "get">) {
    this.#engine = engine;
  }

  /** Ports such as "80/tcp". Empty if the image was removed. */
  async of(imageID: string, signal: AbortSignal): Promise<readonly string[]> {
    const known = this.#known.get(imageID);
    if (known !== undefined) return known;
    const answer = await this.#engine.get(`/images/${imageID}/json`, signal);
    if (answer.status !== 200) return [];
    const ports = Object.keys(decodeImage(jsonOf(answer)).Config.ExposedPorts);
    this.#known.delete([...this.#known.keys()].at(-IMAGES_MAX) ?? "");
    this.#known.set(imageID, ports);
    return ports;
  }
}
