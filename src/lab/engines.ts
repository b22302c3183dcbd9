/** Decides which Docker Engine each host of a lab runs. */
import { join } from "node:path";
import { InvalidParameterError } from "../base/errors.ts";
import { REPOSITORY } from "./directories.ts";
import { runOk } from "./process.ts";
import { mirrorOptions } from "./releases.ts";

/**
 * - `own`: each host runs its system's Engine, with the classic image store.
 * - `new`: each host runs Debian's newest Engine, with containerd's image store, as after a new installation of Docker.
 * - `mixed`: n2, n4, … run the new one.
 */
const CHOICES = ["own", "new", "mixed"] as const;
export type Engines = (typeof CHOICES)[number];

/** The new Engine's files under /etc. Docker's own package of containerd has this setting too. */
export const NEW_ENGINE_ETC = {
  "containerd/config.toml": 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n',
};
/** The default from Engine 29 on, for daemon.json. */
export const NEW_ENGINE_CONFIG = { features: { "containerd-snapshotter": true } };

/**
 * The directory of the new Engine's programs for hosts in turn. It is undefined for a host with its system's Engine.
 * `WEFT_LAB_ENGINES` applies to labs that make no choice.
 */
export async function enginesInTurn(
  engines: Engines = enginesAskedFor(),
): Promise<readonly (string | undefined)[]> {
  if (engines === "own") return [undefined];
  const script = join(REPOSITORY, "scripts/new-engine.sh");
  const directory = (await runOk([script], mirrorOptions())).trim();
  return engines === "new" ? [directory] : [undefined, directory];
}

function enginesAskedFor(): Engines {
  const name = process.env["WEFT_LAB_ENGINES"] ?? "own";
  const engines = CHOICES.find((known) => known === name);
  if (engines !== undefined) return engines;
  throw new InvalidParameterError(
    `WEFT_LAB_ENGINES is ${name}; the lab knows ${CHOICES.join(", ")}`,
  );
}
