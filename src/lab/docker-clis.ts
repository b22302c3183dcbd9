/** Docker's CLIs that the lab's hosts can run. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import { releasesAskedFor } from "./releases.ts";

/** The newest one that can be installed. `scripts/setup.sh test` puts it here. */
export const NEWEST_CLI = join(REPOSITORY, ".weft-lab/docker-cli/bin/docker");
export const DEBIAN_CLI = "/usr/bin/docker";

/** The reason to skip a test of the newest CLI. Undefined if it is installed. */
export function newestCliUnavailable(): string | undefined {
  if (existsSync(NEWEST_CLI)) return undefined;
  return "Docker's newest CLI is missing: 'make test' installs it where micromamba is installed";
}

/** Docker Compose, which `scripts/setup.sh slow` installs. */
export const COMPOSE = join(REPOSITORY, ".weft-lab/docker-compose/bin/docker-compose");

/** The reason to skip a test of Compose. Undefined if it is installed. */
export function composeUnavailable(): string | undefined {
  if (existsSync(COMPOSE)) return newestCliUnavailable();
  return "Docker Compose is missing: 'scripts/setup.sh slow' installs it where micromamba is installed";
}

const newer = releasesAskedFor().length > 0 ? [] : [NEWEST_CLI, "/usr/local/bin/docker"];

/** The paths of the machine's newest CLI and of Debian's. Hosts of other releases use only their own. */
export const DOCKER_CLIS: readonly string[] = [
  ...newer.filter(existsSync).slice(0, 1),
  ...[DEBIAN_CLI].filter(existsSync),
];
