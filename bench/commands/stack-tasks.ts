/** Waits for the tasks of a project. It asks seldom, because the answers count as the hosts' CPU time. */
import type { Cluster } from "../control/cluster.ts";
import { CHANGED, type Project } from "./project.ts";

const POLL_MS = 1_000;

interface RawTask {
  readonly Spec: { readonly ContainerSpec: { readonly Env?: readonly string[] } };
  readonly Status: { readonly State: string; readonly Timestamp: string };
}

/** Resolves with the time at which the last task began to run. The task of the changed service has this version. */
export async function untilRunning(
  cluster: Cluster,
  { tasks: count }: Project,
  version: number,
): Promise<number> {
  const hasVersion = ({ Spec }: RawTask) => Spec.ContainerSpec.Env?.includes(`VERSION=${version}`);
  let running: readonly RawTask[] = [];
  const isDone = async () => {
    const tasks = (await cluster.call("GET", "/tasks")) as readonly RawTask[];
    running = tasks.filter(({ Status }) => Status.State === "running");
    return running.length === count && running.some(hasVersion);
  };
  await cluster.until(isDone, `${count} tasks, with version ${version} of ${CHANGED}`, POLL_MS);
  return Math.max(...running.map(({ Status }) => Date.parse(Status.Timestamp)));
}

/** Resolves when no Engine has a container. */
export async function untilRemoved(cluster: Cluster): Promise<undefined> {
  const isDone = async () => {
    const lists = await Promise.all(cluster.hosts.map((host) => host.engineOk(["ps", "-aq"])));
    return lists.join("") === "";
  };
  await cluster.until(isDone, "the containers to be removed", POLL_MS);
  return undefined;
}
