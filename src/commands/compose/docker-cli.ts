/** The keys that `docker stack deploy` reads, by the version of Docker's CLI. */
import { SystemError } from "../../base/errors.ts";
import type { Section } from "./section.ts";

/** The oldest CLI that can deploy a converted project. Earlier ones have no jobs. */
export const OLDEST_CLI = 23;

/** For each feature, the first major version in which every release has the feature, and the format that it needs. */
const FEATURES = {
  start_interval: { cli: 25, format: 12 },
  driver_opts: { cli: 28, format: 13 },
  oom_score_adj: { cli: 28, format: 13 },
  // Older CLIs accept it, and mount the whole volume.
  subpath: { cli: 28, format: 9 },
} as const;

type Feature = keyof typeof FEATURES;

/** The CLI that will deploy the stack. */
export class DockerCli {
  readonly #major: number;
  #format = 9;

  constructor(major: number) {
    if (major < OLDEST_CLI) {
      throw new SystemError(
        `a Compose project needs Docker's CLI ${OLDEST_CLI} or later, and this one has version ${major}. Install the package docker-ce-cli from Docker's repository`,
      );
    }
    this.#major = major;
  }

  /** The oldest format that has all copied keys. */
  get format(): string {
    return `3.${this.#format}`;
  }

  has(feature: Feature): boolean {
    return this.#major >= FEATURES[feature].cli;
  }

  advice(feature: Feature): string {
    return `Update Docker's CLI to version ${FEATURES[feature].cli} or later`;
  }

  /** Copies the key, or lists it if the CLI is too old. */
  copy(section: Section, key: Feature) {
    if (!section.has(key)) return {};
    if (!this.has(key)) {
      section.lose(key, this.advice(key));
      return {};
    }
    this.#format = Math.max(this.#format, FEATURES[key].format);
    return section.copy(key);
  }
}
