/** The control loops of the leading manager. They never call each other: each reads and writes the store. */

import type { Startable } from "../../base/lifecycle.ts";
import { Allocator, type AllocatorComponents } from "../allocator/allocator.ts";
import { ClaimKeeper } from "../local-volumes/claim-keeper.ts";
import { Scheduler } from "../scheduler/scheduler.ts";
import { Orchestrator, type OrchestratorComponents } from "./orchestrator.ts";
import { PayloadReaper } from "./reapers/payload-reaper.ts";
import { TaskReaper } from "./reapers/task-reaper.ts";

export function startControlLoops(
  components: AllocatorComponents & OrchestratorComponents,
): Startable {
  const loops: readonly Startable[] = [
    // First, so that tasks which an earlier version has placed have their claims before any is replaced.
    new ClaimKeeper(components),
    new Orchestrator(components),
    new Allocator(components),
    new Scheduler(components),
    new TaskReaper(components),
    new PayloadReaper(components),
  ];
  const start = () => {
    for (const loop of loops) void loop.start();
  };
  start();
  return { start, stop: async () => void (await Promise.all(loops.map((loop) => loop.stop()))) };
}
