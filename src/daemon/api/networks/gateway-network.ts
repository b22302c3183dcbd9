/**
 * The Engine's `docker_gwbridge`, through which containers of overlay networks reach other networks. In a Swarm it is always
 * in use, so a prune keeps it. Here it can be unused, and its user may have given it a subnet and options.
 */

import type { DockerNetwork } from "../../../shared/docker/engine-objects.ts";
import type { ApiCall } from "../request/call.ts";

const GATEWAY = "docker_gwbridge";

/**
 * Creates the network again with its settings if the Engine has pruned it. Resolves with the other pruned networks. `before`
 * are the Engine's networks from before the prune.
 */
export async function withoutGateway(
  { context, signal }: ApiCall,
  pruned: readonly string[],
  before: readonly DockerNetwork[],
): Promise<readonly string[]> {
  const gateway = before.find(({ Name }) => Name === GATEWAY);
  if (gateway === undefined || !pruned.includes(GATEWAY)) return pruned;
  const { Name, Driver, EnableIPv6, IPAM, Internal, Options, Labels } = gateway.raw;
  const body = { Name, Driver, EnableIPv6, IPAM, Internal, Options, Labels, CheckDuplicate: true };
  const { status } = await context.engine.ask("POST", "/networks/create", signal, body);
  return status === 201 ? pruned.filter((name) => name !== GATEWAY) : pruned;
}
