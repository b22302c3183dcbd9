/** Copies a service's labels for Weft to its tasks. They apply at once and replace no task. */
import { withServiceLabels } from "../../shared/cluster/labels/label-copies.ts";
import { isOver, isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import type { Step } from "./service-context.ts";
import { changedTasks } from "./slots.ts";

export const annotateStep: Step = ({ service }, tasks) =>
  changedTasks(tasks, (task) => {
    if (isOver(task) && !isWanted(task)) return task;
    const { serviceAnnotations } = task;
    const labels = withServiceLabels(serviceAnnotations.labels, service.spec.labels);
    if (labels === serviceAnnotations.labels) return task;
    return { ...task, serviceAnnotations: { ...serviceAnnotations, labels } };
  });
