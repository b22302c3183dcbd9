/**
 * Data has one writer. A cluster volume for one node is in use on one host, and a task with `weft.failover.after=never`
 * has no second copy. SERVICES.md names the exceptions, which all need a host that the managers have lost.
 */
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import type { SimNode } from "../node.ts";
import { kindOf } from "../operations/specs.ts";
import type { Host } from "../world/host.ts";
import { type Check, Violation } from "./check.ts";

/** A volume moves away from a node that has been down for a minute. */
const VOLUME_MOVES_MS = 60_000;

export function singleWriter(cluster: Cluster): Check {
  const { world } = cluster;
  /** The last time at which the leader showed each host as ready. */
  const readyAt = new Map<Host, number>();
  /** Programs that may have a successor beside them. */
  const givenUp = new WeakSet<Program>();

  function noteExceptions(): void {
    for (const node of cluster.nodes) {
      const { host, engine } = node;
      if (isReady(node)) readyAt.set(host, world.now);
      const awayMs = world.now - (readyAt.get(host) ?? 0);
      for (const program of engine.programs.values()) {
        const kind = kindOf(program.service);
        if (kind === "ledger" && awayMs >= VOLUME_MOVES_MS) givenUp.add(program);
        // A user who drains a lost node, or scales its task away, declares that the task has ended.
        if (kind === "db" && !cluster.calm && !isKept(program)) givenUp.add(program);
      }
    }
  }

  function isReady(node: SimNode): boolean {
    return cluster.objectOf(node)?.status.state === "ready";
  }

  function isKept({ config }: Program): boolean {
    const { objects } = cluster;
    if (objects === undefined) return true;
    const task = objects.get("task", config.taskID);
    const node = objects.get("node", task?.nodeID ?? "");
    return task?.desiredState !== "remove" && node?.spec.availability === "active";
  }

  return {
    name: "one writer",
    always() {
      noteExceptions();
      const writers = new Map<string, Program>();
      for (const program of cluster.programs) {
        const data = dataOf(program);
        if (data === undefined || givenUp.has(program)) continue;
        const other = writers.get(data);
        if (other !== undefined) {
          const both = [other, program].map(({ config, host }) => `${config.name} on ${host.name}`);
          throw new Violation(`${both.join(" and ")} both write to ${data}`);
        }
        writers.set(data, program);
      }
    },
  };
}

function dataOf({ service, config }: Program): string | undefined {
  const kind = kindOf(service);
  if (kind === "db") return `the data of ${service}`;
  return kind === "ledger" ? config.mounts[0]?.target : undefined;
}
