/** The local Engine's API version, which Weft advertises as its own. */

import type { Clock } from "../../../base/clock.ts";
import { InvalidParameterError, SystemError } from "../../../base/errors.ts";
import { decodeVersions } from "../../../shared/docker/engine-objects.ts";
import type { EngineProxy } from "./engine-proxy.ts";

/**
 * The time after which the version is read again, because the Engine may have been upgraded. After an error it is read
 * sooner.
 */
const VERSION_TTL_MS = 30_000;
const RETRY_MS = 2_000;

/**
 * The time for which a request waits for the version. After it, the cluster's paths answer without a check of the client's
 * version. A ping waits for the Engine a second time (ping.ts), and Docker's CLI allows two seconds for both.
 */
const PATIENCE_MS = 500;

/** The time for the Engine's answer. It is longer, because a busy Engine needs seconds. */
const ANSWER_MS_MAX = 30_000;

/**
 * The version that is advertised while the Engine's version is unknown. Without a version Docker's CLI assumes 1.24, which
 * lacks `secret ls` and more, and CLI 29 refuses to work. All current clients speak this one.
 */
export const COMMON_API_VERSION = "1.44";

export interface EngineVersion {
  readonly apiVersion: string;
  readonly minAPIVersion: string;
}

export class EngineVersionCache {
  readonly #engine: Pick<EngineProxy, "askIfRunning">;
  readonly #clock: Clock;
  #known: EngineVersion | undefined;
  /** The `Server` header of the Engine to which `#known` belongs. */
  #program: string | undefined;
  #askAgainAt = Number.NEGATIVE_INFINITY;
  /** Resolves with the Engine's answer or after the time limit. Absent without a request. */
  #asking: Promise<void> | undefined;
  #hasLastCallFailed = false;

  constructor(engine: Pick<EngineProxy, "askIfRunning">, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** The last known version. Undefined before the Engine's first answer. */
  async current(): Promise<EngineVersion | undefined> {
    if (this.#clock.monotonic() >= this.#askAgainAt) this.#asking ??= this.#askPatiently();
    if (this.#known === undefined) await this.#asking;
    return this.#known;
  }

  /** The version in the header `Api-Version`. Undefined until the Engine has answered or failed. */
  get advertised(): string | undefined {
    return this.#known?.apiVersion ?? (this.#hasLastCallFailed ? COMMON_API_VERSION : undefined);
  }

  #askPatiently(): Promise<void> {
    return new Promise((resolve) => {
      const patience = this.#clock.timer("engine patience", PATIENCE_MS, resolve);
      void this.#ask().finally(() => {
        patience.cancel();
        this.#asking = undefined;
        resolve();
      });
    });
  }

  async #ask(): Promise<void> {
    const late = new AbortController();
    const timer = this.#clock.timer("engine version", ANSWER_MS_MAX, () => late.abort());
    try {
      const { headers } = await this.#engine.askIfRunning("GET", "/_ping", late.signal);
      const program = headers["server"]?.toString();
      // `/version` makes the Engine start two programs, so it is read only when the `Server` header changes.
      if (program === undefined || program !== this.#program) {
        const answer = await this.#engine.askIfRunning("GET", "/version", late.signal);
        this.#known = decodeVersion(JSON.parse(answer.body.toString("utf8")));
        this.#program = program;
      }
      this.#hasLastCallFailed = false;
      this.#askAgainAt = this.#clock.monotonic() + VERSION_TTL_MS;
    } catch {
      this.#hasLastCallFailed = true;
      // The cluster's paths work without the Engine and without this check.
      this.#askAgainAt = this.#clock.monotonic() + RETRY_MS;
    } finally {
      timer.cancel();
    }
  }
}

/** Refuses a client's version that the Engine does not support, with Docker's text. */
export function checkClientVersion(requested: string, engine: EngineVersion): void {
  if (compareVersions(requested, engine.apiVersion) > 0) {
    throw new InvalidParameterError(
      `client version ${requested} is too new. Maximum supported API version is ${engine.apiVersion}`,
    );
  }
  if (compareVersions(requested, engine.minAPIVersion) < 0) {
    throw new InvalidParameterError(
      `client version ${requested} is too old. Minimum supported API version is ${engine.minAPIVersion}, please upgrade your client to a newer version`,
    );
  }
}

/** The client's version, or else the nearest one that the Engine supports. */
export function nearestVersion(requested: string, engine: EngineVersion): string {
  if (compareVersions(requested, engine.apiVersion) > 0) return engine.apiVersion;
  return compareVersions(requested, engine.minAPIVersion) < 0 ? engine.minAPIVersion : requested;
}

/** Compares dotted numbers: 1.9 < 1.24. */
function compareVersions(a: string, b: string): number {
  const left = a.split(".").map(Number);
  const right = b.split(".").map(Number);
  for (let at = 0; at < Math.max(left.length, right.length); at += 1) {
    const difference = (left[at] ?? 0) - (right[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Reads the Engine's versions, and throws without them. The request is repeated soon. */
function decodeVersion(value: unknown): EngineVersion {
  const { ApiVersion, MinAPIVersion } = decodeVersions(value);
  if (ApiVersion === "" || MinAPIVersion === "")
    throw new SystemError("the Engine does not say its version");
  return { apiVersion: ApiVersion, minAPIVersion: MinAPIVersion };
}
