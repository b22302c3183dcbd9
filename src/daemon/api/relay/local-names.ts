/** Finds the objects of this host that have the name of a task or service. They come first. */

import { NotFoundError } from "../../../base/errors.ts";
import { isName } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { decodeNamed } from "../../../shared/docker/engine-objects.ts";
import { SHORT_ID_LENGTH } from "../../../shared/docker/id-prefixes.ts";
import { type EngineProxy, jsonOf } from "../engine/engine-proxy.ts";
import { unversioned } from "../server/router.ts";

export async function isLocalContainer(engine: EngineProxy, name: string): Promise<boolean> {
  const container = await described(engine, `/containers/${encodeURIComponent(name)}/json`);
  if (container === undefined) return false;
  return container.Name === `/${name}` || name.length >= SHORT_ID_LENGTH;
}

/** Refuses a request for a container, if the Engine could only take a name in the cluster for the beginning of an ID. */
export async function refuseNameAsID(
  engine: EngineProxy,
  snapshot: Snapshot,
  url: string,
): Promise<void> {
  const name = /^\/containers\/([0-9a-f]+)(?:[/?]|$)/.exec(unversioned(url).path)?.[1];
  if (name === undefined || name.length >= SHORT_ID_LENGTH || !isName(snapshot, name)) return;
  if (!(await isLocalContainer(engine, name)))
    throw new NotFoundError(`No such container: ${name}`);
}

/** The kind of object that `docker inspect` shows for this name before it looks for a service. */
export async function namesakeOf(
  engine: EngineProxy,
  snapshot: Snapshot,
  name: string,
): Promise<"an image" | "a network" | "a volume" | undefined> {
  const escaped = encodeURIComponent(name);
  const [image, network, volume] = await Promise.all([
    described(engine, `/images/${escaped}:latest/json`),
    described(engine, `/networks/${escaped}`),
    described(engine, `/volumes/${escaped}`),
  ]);
  const isInCluster = (kind: "network" | "volume") =>
    snapshot.list(kind).some(({ spec }) => spec.name === name);
  if (image !== undefined) return "an image";
  if (network?.Name === name || isInCluster("network")) return "a network";
  return volume !== undefined || isInCluster("volume") ? "a volume" : undefined;
}

async function described(engine: EngineProxy, path: string) {
  const answer = await engine.get(path);
  return answer.status === 200 ? decodeNamed(jsonOf(answer)) : undefined;
}
