/** Until an update is promoted, its service has one canary at most, and all other new tasks have a version from before the canary. */

import { isCanary } from "../../../../src/manager/orchestrator/slots/slots.ts";
import { canaryWaitOf } from "../../../../src/shared/cluster/services/canary.ts";
import { isSameTemplate } from "../../../../src/shared/cluster/tasks/task-dirty.ts";
import { isWanted } from "../../../../src/shared/cluster/tasks/task-lifecycle.ts";
import type { Cluster } from "../cluster.ts";
import { type Check, Violation } from "./check.ts";

export function canaries(cluster: Cluster): Check {
  return {
    name: "one canary",
    always() {
      const { objects } = cluster;
      if (objects === undefined) return;
      for (const service of objects.list("service")) {
        const stable = canaryWaitOf(service)?.stableSpec.taskTemplate;
        if (stable === undefined) continue;
        const { id, spec, specVersion } = service;
        const wanted = objects.tasksOfService(id).filter(isWanted);
        if (wanted.filter(isCanary).length > 1)
          throw new Violation(`${spec.name} has two canaries`);
        const early = wanted
          .filter((task) => !isCanary(task) && (task.madeAt ?? 0) > specVersion.index)
          .find(
            (task) =>
              !isSameTemplate(task.spec, stable) && task.specVersion.index >= specVersion.index,
          );
        if (early !== undefined)
          throw new Violation(
            `task ${early.id} of ${spec.name} has a version that is not promoted`,
          );
      }
    },
  };
}
