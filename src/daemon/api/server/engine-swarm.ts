/**
 * Explains a refusal on a host whose `docker swarm init` has reached the Engine instead of Weft. Both print the same, so
 * the advice to run that command would lead the user in a circle.
 */
import { decodeInfo } from "../../../shared/docker/engine-objects.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import type { ApiContext } from "../request/call.ts";
import { NoClusterError } from "../request/manager.ts";

/** The refusal waits this long for the Engine. */
const ENGINE_ANSWER_MS = 2_000;

const CAUSE =
  "The local Docker Engine is in swarm mode itself, and that swarm is not Weft's. Run 'weft doctor' first.";

/** Docker's text stays at the start, because clients look for it. */
export async function withEngineSwarmAsCause(
  error: unknown,
  { engine }: ApiContext,
): Promise<unknown> {
  if (!(error instanceof NoClusterError)) return error;
  const info = await engine
    .askIfRunning("GET", "/info", AbortSignal.timeout(ENGINE_ANSWER_MS))
    .then(jsonOf)
    .catch(() => undefined);
  const state = decodeInfo(info).Swarm.LocalNodeState || "inactive";
  return state === "inactive" ? error : new NoClusterError(`${error.message} ${CAUSE}`);
}
