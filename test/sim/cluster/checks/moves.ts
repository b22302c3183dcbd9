/** A rebalancing has one successor on trial at a time, only for services that may run twice, and it ends. */

import { isOnTrial } from "../../../../src/manager/orchestrator/slots/slots.ts";
import { unfinishedRebalancing } from "../../../../src/manager/store/queries/rebalancing.ts";
import type { Cluster } from "../cluster.ts";
import { FRONT, WORKER } from "../operations/releases.ts";
import { SITE } from "../operations/sites.ts";
import { kindOf } from "../operations/specs.ts";
import { APP } from "../operations/timing.ts";
import { type Check, Violation } from "./check.ts";

export function moves(cluster: Cluster): Check {
  const onTrial = () => cluster.objects?.list("task").filter(isOnTrial) ?? [];
  return {
    name: "one move at a time",
    always() {
      if (cluster.objects?.list("cluster")[0]?.rebalancing === undefined) return;
      const tasks = onTrial();
      // The orchestrator may create the next successor just before it removes an abandoned one.
      const running = tasks.filter(({ status }) => status.state === "running");
      if (running.length > 1) throw new Violation(`${running.length} tasks move at once`);
      const names = tasks.map(({ serviceAnnotations }) => serviceAnnotations.name);
      const movable = [APP, SITE, FRONT, WORKER];
      const fixed = names.find((name) => kindOf(name) !== "web" && !movable.includes(name));
      if (fixed !== undefined) throw new Violation(`a rebalancing moves a task of ${fixed}`);
    },
    settled() {
      const { objects } = cluster;
      if (objects && unfinishedRebalancing(objects)) return "a rebalancing is in progress";
      return onTrial().length > 0 ? "a successor is still on trial" : undefined;
    },
  };
}
