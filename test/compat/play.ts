/** Runs the steps in the lab, against Weft or against the host's Engine. */

import type { Engines } from "../../src/lab/engines.ts";
import type { Host } from "../../src/lab/host.ts";
import type { RunOptions } from "../../src/lab/process.ts";
import { compatLab } from "./host.ts";
import { majorOf } from "./recordings.ts";
import { type Answer, playSteps } from "./transcript.ts";

/** Earlier CLIs always detach from a stack, and refuse the flag. */
const STACK_DETACH_SINCE = 26;

export async function playOnWeft(cli: string, engines?: Engines): Promise<readonly Answer[]> {
  const { lab, host } = await compatLab(engines);
  await using _ = lab;
  await host.startDaemon();
  return await playOn(host, "weft", cli);
}

export async function playOnSwarm(cli: string, engines: Engines): Promise<readonly Answer[]> {
  const { lab, host } = await compatLab(engines);
  await using _ = lab;
  return await playOn(host, "engine", cli);
}

export async function playOn(
  host: Host,
  server: "weft" | "engine",
  cli: string,
): Promise<readonly Answer[]> {
  const lacksDetach = (await majorOf(cli)) < STACK_DETACH_SINCE;
  const docker = (all: readonly string[], options: RunOptions) => {
    const args = all.filter((word) => !(lacksDetach && all[0] === "stack" && word === "--detach"));
    return host[server === "weft" ? "docker" : "engine"](args, { ...options, cli });
  };
  const socket = server === "weft" ? host.weftSocket : host.engineSocket;
  return await playSteps({ docker, socket, ip: host.ip });
}
