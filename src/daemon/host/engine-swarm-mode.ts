/** Refuses a Docker Engine that is in swarm mode itself, because Weft replaces that mode. */
import { delay, systemClock } from "../../base/clock.ts";
import { ConflictError, UnavailableError } from "../../base/errors.ts";
import { installation } from "../../base/installation.ts";
import type { Logger } from "../../base/logger.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";

export const LEAVE_SWARM_MODE =
  "'weft import' moves that swarm to Weft. Do not run 'docker swarm leave' on the Engine before: " +
  "on the swarm's last manager it deletes every service, secret and config for good. " +
  `See ${installation.page("start/from-swarm.md")}`;

const SWARM_ENGINE = `the local Docker Engine is in swarm mode itself, which Weft replaces: ${LEAVE_SWARM_MODE}`;

/** The time that a starting daemon waits for the Engine. A starting Engine may itself wait for the keeper. */
const ENGINE_ANSWER_MS = 1_000;

/**
 * A member of a cluster cannot run beside an Engine in swarm mode. Without a cluster the daemon starts, since `weft import host`
 * needs it before the Engine leaves its swarm. An Engine that does not answer yet may start later.
 */
export async function refuseSwarmEngine(
  engine: EngineClient,
  log: Logger,
  isMember: boolean,
): Promise<void> {
  const patience = delay(systemClock, "engine answer", ENGINE_ANSWER_MS).then(() => {
    throw new UnavailableError(`no answer within ${ENGINE_ANSWER_MS} ms`);
  });
  const state = await Promise.race([engine.swarmState(), patience]).catch((error: unknown) => {
    log.warn("the Docker Engine does not answer yet", { error });
    return "inactive";
  });
  if (state === "inactive") return;
  if (isMember) throw new ConflictError(SWARM_ENGINE);
  log.warn(SWARM_ENGINE);
}

/** Throws if this host cannot join a cluster, because its Engine does not answer or is in swarm mode. */
export async function checkEngine(engine: EngineClient, socketPath: string): Promise<void> {
  const state = await engine.swarmState();
  if (state !== "inactive") throw new ConflictError(`${socketPath}: ${SWARM_ENGINE}`);
}
