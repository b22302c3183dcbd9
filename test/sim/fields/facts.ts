/** What a simulated cluster has done, as lines of text. No line repeats a stored spec, because that proves no effect. */
import { createBody } from "../../../src/node/engine/docker/container-create.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { SimNode } from "../cluster/node.ts";

/** One line for each value, as "container.HostConfig.CapAdd=CAP_KILL". */
export function linesOf(path: string, value: unknown): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => linesOf(path, item));
  if (value === undefined) return [];
  if (typeof value !== "object" || value === null)
    return [`${path}=${typeof value === "string" ? value : JSON.stringify(value)}`];
  return Object.entries(value).flatMap(([key, item]) => linesOf(`${path}.${key}`, item));
}

export async function factsOf(cluster: Cluster): Promise<readonly string[]> {
  const { objects, programs, nodes } = cluster;
  const ask = (path: string) =>
    cluster.ask<Readonly<Record<string, unknown>>>(nodes[0] as SimNode, "GET", path);
  const tasks = objects?.list("task") ?? [];
  return Object.entries({
    running: `[${programs
      .map(({ config }) => config.image.replace(":latest", ""))
      .sort()
      .join(" ")}]`,
    hosts: `[${programs.map(({ host }) => host.name).join(" ")}]`,
    tasks: `[${tasks
      .map(({ status }) => status.state)
      .sort()
      .join(" ")}]`,
    error: tasks.map(({ status }) => status.err),
    update: objects?.list("service")[0]?.updateStatus?.state,
    container: programs.map(({ config }) => createBody(config)),
    file: programs.flatMap(({ host, config }) =>
      config.mounts
        .filter(({ isOwnFile }) => isOwnFile)
        .map(({ source = "" }) => {
          const files = host.disk.filesAt(source);
          return {
            text: String(files.readFile(source)),
            mode: files.stat(source).mode.toString(8),
          };
        }),
    ),
    kernel: nodes.map(({ kernel }) => kernel.view),
    reserved: nodes.map(({ keeper }) => keeper.asked.at(-1)),
    dns: nodes.map(({ keeper }) => keeper.names),
    node: objects?.list("node").map(({ status, managerStatus }) => ({ ...status, managerStatus })),
    warning: (await ask("/weft/node"))["Warnings"],
    unlockKey: (await ask("/swarm/unlockkey"))["UnlockKey"],
  }).flatMap(([name, value]) => linesOf(name, value));
}
