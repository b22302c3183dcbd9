/** `/containers/TASK/volumes`: what only its node's Engine knows of a task's volumes. `weft volume move` asks for it. */
import { SystemError } from "../../../base/errors.ts";
import { hasTaskName } from "../../../shared/cluster/engine-labels.ts";
import { decoder, labels, list, object, text, texts } from "../../../shared/docker/fields.ts";
import { type EngineProxy, jsonOf } from "../engine/engine-proxy.ts";

export interface TaskVolumeAnswer {
  readonly Name: string;
  /** Whether it is a directory of the Engine, without a plugin or driver options. */
  readonly IsPlain: boolean;
  /** The other running containers that mount it. */
  readonly Users: readonly { readonly Name: string; readonly IsTask: boolean }[];
}

const Mounts = list(object({ Type: text, Name: text }));
const decodeContainers = decoder(list(object({ Id: text, Names: texts, Labels: labels, Mounts })));
const decodeVolume = decoder(object({ Driver: text, Options: labels }));

export async function taskVolumes(
  engine: EngineProxy,
  containerID: string,
): Promise<readonly TaskVolumeAnswer[]> {
  const read = async (path: string) => {
    const answer = await engine.get(path);
    if (answer.status !== 200)
      throw new SystemError(`the Engine answers ${path} with status ${answer.status}`);
    return jsonOf(answer);
  };
  const containers = decodeContainers(await read("/containers/json"));
  const own = containers.find(({ Id }) => Id === containerID);
  if (own === undefined) throw new SystemError("the task's container does not run");
  const describe = async ({ Name }: { readonly Name: string }) => {
    const { Driver, Options } = decodeVolume(await read(`/volumes/${encodeURIComponent(Name)}`));
    const Users = containers
      .filter((other) => other !== own && other.Mounts.some((mount) => mount.Name === Name))
      .map(({ Names, Labels }) => ({
        Name: Names[0]?.slice(1) ?? "",
        IsTask: hasTaskName(Names, Labels),
      }));
    return { Name, IsPlain: Driver === "local" && Object.keys(Options).length === 0, Users };
  };
  return await Promise.all(own.Mounts.filter(({ Type }) => Type === "volume").map(describe));
}
