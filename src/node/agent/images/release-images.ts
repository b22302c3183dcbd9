/**
 * Removes the images that this node has built or pulled for releases, when nothing needs them. The Engine does not record
 * which program has pulled an image, so a file does.
 */
import * as v from "valibot";
import type { Clock, Timer } from "../../../base/clock.ts";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../../base/disk/files.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { fixedNameOf, type ImageUses, keyOf } from "../../../shared/protocol/image-keys.ts";
import type { ImageStore } from "../../engine/image-store.ts";

const FORMAT: FileFormat = { current: 1, since: "0.9.0", migrations: [] };
/** The time after which the deploy of a build without a release counts as given up. Until then it may still run. */
export const UNRELEASED_MS_MAX = 6 * 3_600_000;
/** The pause before another attempt to remove an image that containers still use. */
const REMOVE_AGAIN_MS = 30_000;

export interface ReleaseImagesComponents {
  readonly store: Pick<ImageStore, "builds" | "remove">;
  /** The file with the images' names. */
  readonly path: string;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ReleaseImages {
  readonly #components: ReleaseImagesComponents;
  readonly #loop: Reconciler;
  /** The names that this node may remove. */
  readonly #own: Set<string>;
  /** The names in the file, joined. */
  #written: string;
  /** The builds without a release, each with the time at which the node first saw it. */
  #unreleased: ReadonlyMap<string, number> = new Map();
  /** The recent pulls without a release, each with its time. A deploy pulls before it commits. */
  readonly #pulls = new Map<string, number>();
  #expiry: Timer | undefined;
  /** The leader's lists of the images in use. Nothing is removed without them. */
  #uses: Readonly<Record<keyof ImageUses, ReadonlySet<string>>> | undefined;

  constructor(components: ReleaseImagesComponents) {
    const { clock, log } = components;
    this.#components = components;
    this.#own = new Set(readNames(components));
    this.#written = [...this.#own].join();
    this.#loop = new Reconciler({
      clock,
      retryMs: REMOVE_AGAIN_MS,
      pass: () => this.#reconcile(),
      onError: (error) => log.debug("the images of releases are checked again later", { error }),
    });
  }

  /** Takes the leader's lists, which are undefined if the node has left its cluster. */
  follow(uses: ImageUses | undefined): void {
    this.#uses = uses && { ofReleases: new Set(uses.ofReleases), needed: new Set(uses.needed) };
    this.#loop.markDirty();
  }

  /** The node has pulled an image that it lacked. */
  notePull(image: string): void {
    const name = fixedNameOf(image);
    if (name === undefined) return;
    this.#pulls.set(name, this.#components.clock.monotonic());
    this.#loop.markDirty();
  }

  /** The node has pulled an image only to pin it. So it may remove the image, also without a release. */
  adopt(name: string): void {
    this.#own.add(name);
    this.#loop.markDirty();
  }

  idle(): Promise<void> {
    return this.#loop.idle();
  }

  stop(): void {
    this.#uses = undefined;
    this.#expiry?.cancel();
    void this.#loop.stop();
  }

  async #reconcile(): Promise<void> {
    if (this.#uses === undefined) return;
    this.#adoptBuilds(await this.#components.store.builds());
    this.#adoptPulls();
    const surplus = [...this.#own].filter((name) => this.#uses?.needed.has(keyOf(name)) === false);
    const results = await Promise.allSettled(surplus.map((name) => this.#remove(name)));
    // The removals come first, because a full disk refuses the file.
    await this.#write();
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  /**
   * Notes the builds that this node may remove. A build becomes removable with its release, or when its deploy counts as
   * given up.
   */
  #adoptBuilds(builds: readonly string[]): void {
    const { clock } = this.#components;
    const nowMs = clock.monotonic();
    const unreleased = new Map<string, number>();
    for (const name of builds.filter((each) => !this.#own.has(each))) {
      const sinceMs = this.#unreleased.get(name) ?? nowMs;
      if (this.#isReleased(name) || nowMs - sinceMs >= UNRELEASED_MS_MAX) this.#own.add(name);
      else unreleased.set(name, sinceMs);
    }
    this.#unreleased = unreleased;
    this.#expiry?.cancel();
    if (unreleased.size === 0 || this.#uses === undefined) return;
    const dueMs = Math.min(...unreleased.values()) + UNRELEASED_MS_MAX - nowMs;
    this.#expiry = clock.timer("unreleased-build", dueMs, () => this.#loop.markDirty());
  }

  /**
   * Notes the pulled images that this node may remove. A pull becomes removable only with its release. Any other one was
   * for a service of Docker's own commands.
   */
  #adoptPulls(): void {
    const nowMs = this.#components.clock.monotonic();
    for (const [name, sinceMs] of this.#pulls) {
      const isRecent = nowMs - sinceMs < UNRELEASED_MS_MAX;
      if (isRecent && this.#isReleased(name)) this.#own.add(name);
      if (!isRecent || this.#own.has(name)) this.#pulls.delete(name);
    }
  }

  #isReleased(name: string): boolean {
    return this.#uses?.ofReleases.has(keyOf(name)) === true;
  }

  async #remove(name: string): Promise<void> {
    await this.#components.store.remove(name);
    this.#own.delete(name);
    this.#components.log.info("no release needs an image any more", { image: name });
  }

  async #write(): Promise<void> {
    const names = [...this.#own];
    if (names.join() === this.#written) return;
    await replaceFile(this.#components.path, JSON.stringify({ ...formatFields(FORMAT), names }));
    this.#written = names.join();
  }
}

/** Reads the names from the file. Without the file, the node only keeps some images longer. */
function readNames({ path, log }: ReleaseImagesComponents): readonly string[] {
  try {
    const text = readIfPresent(path);
    if (text === undefined) return [];
    return v.parse(v.array(v.string()), readFormatted(path, text, FORMAT)["names"]);
  } catch (error) {
    log.warn("the list of this node's images of releases cannot be read", { path, reason: error });
    return [];
  }
}
