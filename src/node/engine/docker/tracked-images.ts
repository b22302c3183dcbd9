/**
 * Remembers the descriptions of the images that concern Weft: those with its names, and those that the cluster needs.
 * Each inspection and each row of a list costs about 20 ms with containerd's store.
 */
import type { Clock } from "../../../base/clock.ts";
import { Serial } from "../../../base/serial.ts";
import { type DockerImage, decodeImageRows } from "../../../shared/docker/engine-objects.ts";
import { EXPORT_PATH } from "../../../shared/docker/export-names.ts";
import type { EngineClient } from "./engine-client.ts";
import { ImageChanges } from "./image-changes.ts";
import { inspectImage } from "./inspect-image.ts";

/** The filter for marks, builds and exports. The Engine filters before it measures. A row then lacks the image's other names. */
const OWN_NAMES = JSON.stringify({
  reference: ["weft.invalid/*", "weft.invalid/*/*", `127.0.0.1:*/${EXPORT_PATH}`],
});
/** The time after which all descriptions are renewed. Some changes have no event, such as BuildKit's tags on older Engines. */
export const RENEW_MS = 300_000;

export class TrackedImages {
  readonly changes = new ImageChanges();
  readonly #client: EngineClient;
  readonly #clock: Clock;
  readonly #turns = new Serial();
  /** The descriptions, by the Engine's ID. */
  readonly #images = new Map<string, DockerImage>();
  #listedMs = 0;

  constructor(client: EngineClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** The images with Weft's names, and those of `localIDs` that the Engine has. It may include others. */
  read(localIDs: readonly string[]): Promise<readonly DockerImage[]> {
    return this.#turns.run(async () => {
      if (this.#clock.monotonic() - this.#listedMs >= RENEW_MS) this.changes.lose();
      await this.changes.read(async (changed) => {
        const due = changed ?? (await this.#listAgain());
        const unknown = localIDs.filter((id) => !this.#images.has(id));
        for (const image of new Set([...due, ...unknown])) await this.#inspect(image);
      });
      return [...this.#images.values()];
    });
  }

  async #listAgain(): Promise<readonly string[]> {
    this.#images.clear();
    this.#listedMs = this.#clock.monotonic();
    const answer = await this.#client.call("GET", "/images/json", {
      query: { filters: OWN_NAMES },
    });
    return decodeImageRows(answer).map(({ Id }) => Id);
  }

  async #inspect(idOrName: string): Promise<void> {
    const image = await inspectImage(this.#client, idOrName);
    if (image === undefined) this.#images.delete(idOrName);
    else this.#images.set(image.Id, image);
  }
}
