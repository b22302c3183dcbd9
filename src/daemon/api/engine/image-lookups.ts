/** The CLI's recent lookups in a registry. */

import type { Clock } from "../../../base/clock.ts";
import { type FoundImage } from "../../../manager/control/services/stored-images.ts";
import { isSameImage } from "../../../shared/cluster/image-names.ts";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { identityOf, isFromRegistry } from "../../../shared/protocol/image-identity.ts";
import { type EngineAnswer, jsonOf } from "./engine-proxy.ts";

/** The time after its end in which a lookup counts for a write. */
const LOOKUP_MS_MAX = 15_000;
/** The number of remembered lookups. At the bound the oldest is dropped. */
const LOOKUPS_MAX = 1_000;

export interface Lookup {
  /** Whether the registry has given no digest. */
  readonly hasFailed: boolean;
  /** The image of that name in this node's Engine. */
  readonly found: FoundImage | undefined;
  /** Whether that image has come from a registry. */
  readonly isPulled: boolean;
}

export class ImageLookups {
  readonly #clock: Clock;
  #lookups: readonly (Lookup & { readonly name: string; readonly at: number })[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(name: string, result: Lookup): void {
    const lookup = { ...result, name, at: this.#clock.monotonic() };
    this.#lookups = [...this.#lookups, lookup].slice(-LOOKUPS_MAX);
  }

  drop(name: string): void {
    this.#lookups = this.#lookups.filter((each) => !isSameImage(each.name, name));
  }

  /** Returns a lookup, and forgets it, because each one counts for one write. */
  take(name: string): Lookup | undefined {
    const since = this.#clock.monotonic() - LOOKUP_MS_MAX;
    const lookup = this.#lookups.findLast(
      (each) => isSameImage(each.name, name) && each.at >= since,
    );
    this.#lookups = this.#lookups.filter((each) => each !== lookup && each.at >= since);
    return lookup;
  }
}

/** Describes a lookup. `here` is the Engine's answer for the image's name. */
export function lookupWith(here: EngineAnswer, hasFailed: boolean): Lookup {
  if (here.status !== 200) return { hasFailed, found: undefined, isPulled: false };
  return { hasFailed, found: foundIn(here), isPulled: isFromRegistry(decodeImage(jsonOf(here))) };
}

export function foundIn(answer: EngineAnswer): FoundImage {
  const image = decodeImage(jsonOf(answer));
  return { image: identityOf(image), createdAt: image.Created };
}
