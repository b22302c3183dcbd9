/**
 * Pins the images that need a login, so that the nodes can copy them after the login has ended. The leader's own Engine
 * pulls each one, because no worker may decide which content a digest has. It begins at once, because a pipeline's login
 * may end with its job.
 */
import { type Clock, delay } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import { fixedNameOf, keyOf } from "../../../shared/protocol/image-keys.ts";
import type { ImageSource } from "../../../shared/protocol/image-transfer.ts";
import {
  type PrivateImage,
  privateImagesIn,
  putPrivateImages,
} from "../../store/records/private-images.ts";
import type { Snapshot, Store } from "../../store/store.ts";

/** The pause after the first failure. It doubles, because a registry may lock an account after many refused logins. */
const RETRY_MS = 10_000;
const RETRY_MS_MAX = 86_400_000;

export interface PrivatePinsComponents {
  readonly store: Pick<Store, "view" | "update">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly source: Pick<ImageSource, "pinIfPrivate">;
  readonly onChange: () => void;
}

interface ImageWithLogin {
  readonly name: string;
  readonly login: string;
}

export class PrivatePins {
  readonly #components: PrivatePinsComponents;
  /** The lookups, by name and login. An ended lookup stays, so that a public image is looked up once. */
  readonly #lookups = new Map<string, AbortController>();

  constructor(components: PrivatePinsComponents) {
    this.#components = components;
  }

  /** Takes the keys of the images that services and kept releases have. */
  follow(needed: readonly string[]): void {
    const { store, log } = this.#components;
    const pinned = privateImagesIn(store.view());
    const isNeeded = ({ name }: PrivateImage) => needed.includes(keyOf(name));
    if (!pinned.every(isNeeded)) {
      this.#write((images) => images.filter(isNeeded)).catch((error: unknown) =>
        log.debug("the pins of private images are removed later", { error }),
      );
    }
    const open = imagesWithLogin(store.view()).filter(({ name }) =>
      pinned.every((image) => image.name !== name),
    );
    this.#lookUp(new Map(open.map((image) => [`${image.name} ${image.login}`, image])));
  }

  stop(): void {
    this.#lookUp(new Map());
  }

  /** Looks these images up, and ends all other lookups. */
  #lookUp(images: ReadonlyMap<string, ImageWithLogin>): void {
    for (const [key, lookup] of this.#lookups) {
      if (images.has(key)) continue;
      lookup.abort();
      this.#lookups.delete(key);
    }
    for (const [key, image] of images) {
      if (this.#lookups.has(key)) continue;
      const lookup = new AbortController();
      this.#lookups.set(key, lookup);
      // It rejects only when it is aborted.
      this.#pin(image, lookup.signal).catch(() => {});
    }
  }

  async #pin({ name, login }: ImageWithLogin, signal: AbortSignal): Promise<void> {
    const { source, clock, log } = this.#components;
    for (let pauseMs = RETRY_MS; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      try {
        const pin = await source.pinIfPrivate(name, login, signal);
        if (pin === undefined) return;
        return await this.#write((images) => [
          ...images.filter((each) => each.name !== name),
          { name, pin },
        ]);
      } catch (error) {
        signal.throwIfAborted();
        log.info("the cluster has no copy of an image yet", { image: name, reason: error });
      }
      await delay(clock, "private-image", pauseMs, signal);
    }
  }

  async #write(
    change: (images: readonly PrivateImage[]) => readonly PrivateImage[],
  ): Promise<void> {
    const { store, onChange } = this.#components;
    await store.update((tx) => putPrivateImages(tx, change(privateImagesIn(tx))));
    onChange();
  }
}

function imagesWithLogin(snapshot: Snapshot): readonly ImageWithLogin[] {
  return snapshot.list("service").flatMap(({ spec, registryAuth: login }) => {
    // A damaged service may lack its spec.
    const name = login && fixedNameOf(spec?.taskTemplate?.containerSpec?.image ?? "");
    return login && name && !isBuildName(name) ? [{ name, login }] : [];
  });
}
