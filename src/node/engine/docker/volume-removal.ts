/** Finds and deletes the Engine's named volumes, for `weft rm` and `weft volume rm`. */
import { ConflictError } from "../../../base/errors.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { hasTaskName } from "../../../shared/cluster/engine-labels.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { decoder, labels, list, object, text, texts } from "../../../shared/docker/fields.ts";
import type { NamedVolume } from "../../../shared/protocol/assignment.ts";
import type { EngineClient } from "./engine-client.ts";
import { isAnonymous } from "./engine-volumes.ts";

/** The states in which a container runs no program. A task that could not start has the first one. */
const IDLE_STATES: ReadonlySet<string> = new Set(["created", "exited", "dead", "removing"]);

const decodeVolumes = decoder(
  object({ Volumes: list(object({ Name: text, Driver: text, Options: labels, Labels: labels })) }),
);
const decodeContainers = decoder(
  list(object({ Id: text, Names: texts, Labels: labels, State: text })),
);

export async function namedVolumes(client: EngineClient): Promise<readonly NamedVolume[]> {
  return decodeVolumes(await client.call("GET", "/volumes"))
    .Volumes.filter(({ Name }) => !isAnonymous(Name))
    .map(({ Name, Driver, Options, Labels }) => ({
      name: Name,
      stack: stackOf({ labels: Labels }) ?? "",
      hasDevice: Driver === "local" && Boolean(Options["device"]) && Options["type"] !== "tmpfs",
    }));
}

/** The containers of the ended tasks that have the volume. Throws if any other container has it. */
export async function endedUsersOf(
  client: EngineClient,
  volume: string,
): Promise<readonly string[]> {
  const query = { all: true, filters: JSON.stringify({ volume: [volume] }) };
  const users = decodeContainers(await client.call("GET", "/containers/json", { query }));
  const others = users
    .filter(({ Names, Labels, State }) => !hasTaskName(Names, Labels) || !IDLE_STATES.has(State))
    .map(({ Id, Names }) => Names[0]?.slice(1) ?? Id);
  if (others.length > 0)
    throw new ConflictError(`it is in use by the container ${shortList(others)}`);
  return users.map(({ Id }) => Id);
}
