/**
 * The managers write only while they have work. A control loop that undoes its own writes may break no other promise,
 * but it fills disks and keeps all nodes busy.
 */
import type { Cluster } from "../cluster.ts";
import { newestRevision } from "../managers/writers.ts";
import { type Check, Violation } from "./check.ts";

const WINDOW_MS = 10_000;
/** A run fails with more writes than these in one window, without users' requests. Passing runs need less than a third. */
const WRITES_MAX = { base: 500, perNodeOrTask: 40 };
/** A cluster has converged only after this time without a write. */
const REST_MS = 1_000;

export function endlessWrites(cluster: Cluster): Check {
  const { world } = cluster;
  const last = { revision: 0, at: 0 };
  const window = { at: 0, writes: 0, size: 0 };
  /** Notes the time of the last write. Returns the number of the managers' own writes so far. */
  const look = () => {
    const revision = newestRevision(cluster);
    if (revision !== last.revision) Object.assign(last, { revision, at: world.now });
    return revision - cluster.changesSent;
  };
  return {
    name: "no control loop writes without end",
    always() {
      const total = look();
      // Only running tasks count, because an endless loop may create tasks and so raise its own limit.
      window.size = Math.max(window.size, cluster.nodes.length + cluster.programs.length);
      const writes = total - window.writes;
      if (writes > WRITES_MAX.base + WRITES_MAX.perNodeOrTask * window.size)
        throw new Violation(`the managers write ${writes} times within ${WINDOW_MS / 1_000} s`);
      if (world.now - window.at >= WINDOW_MS)
        Object.assign(window, { at: world.now, writes: total, size: 0 });
    },
    settled() {
      look();
      return world.now - last.at < REST_MS ? "the managers keep writing" : undefined;
    },
  };
}
