/** Whether a task still matches its service's spec, or has to be replaced. */

import { onceForEach } from "../../../base/data/memo.ts";
import { isOnHostNetwork } from "../networks/predefined-networks.ts";
import { meetsExpressions } from "../nodes/constraints.ts";
import {
  DEFAULT_PROPAGATION,
  type FileTarget,
  isTaskStateAtLeast,
  type Mount,
  type Node,
  type PortConfig,
  type Service,
  type Task,
  type TaskSpec,
} from "../objects.ts";
import { httpRoutesOf } from "../routes/http-labels.ts";
import { sameValue } from "../same-value.ts";

/**
 * Compares only what needs a new container. Replicas, update settings, labels and ingress ports do not, so publishing a
 * port restarts nothing. Host-mode ports do, as in Docker.
 */
export function isTaskDirty(service: Service, task: Task, node: Node | undefined): boolean {
  if (task.specVersion.index === service.specVersion.index) return false;
  const { taskTemplate } = service.spec;
  const difference = differenceOf(taskTemplate, task.spec);
  if (difference === "container") return true;
  if (difference === "placement") {
    // A task whose node already meets the new placement does not have to move.
    if (node === undefined || !meetsExpressions(taskTemplate.placement?.constraints, node))
      return true;
  }
  return isEndpointDirty(service, task);
}

/** Whether two specs describe the same tasks. */
export function isSameTemplate(a: TaskSpec, b: TaskSpec): boolean {
  return differenceOf(a, b) === "none";
}

type Difference = "container" | "placement" | "none";

/** The greatest difference of two specs. It is computed once, because each plan asks for each task. */
export function differenceOf(wanted: TaskSpec, had: TaskSpec): Difference {
  return differenceFrom(wanted)(had);
}

const differenceFrom = onceForEach(({ placement: wantedPlacement, ...rest }: TaskSpec) => {
  const wanted = inOneForm(rest);
  return onceForEach(({ placement, ...had }: TaskSpec): Difference => {
    if (!sameValue(wanted, inOneForm(had))) return "container";
    return sameValue(wantedPlacement, placement) ? "none" : "placement";
  });
});

/**
 * Specs that differ only in their form must not restart tasks. Docker's CLI lists secrets and configs in random order. A
 * default may be written or left out.
 */
export function inOneForm(spec: Omit<TaskSpec, "placement">): Omit<TaskSpec, "placement"> {
  const { secrets = [], configs = [], mounts = [], ...container } = spec.containerSpec;
  const containerSpec = {
    ...container,
    mounts: mounts.map(withPropagation),
    secrets: secrets.toSorted(byTarget),
    configs: configs.toSorted(byTarget),
  };
  return { ...spec, containerSpec };
}

function withPropagation(mount: Mount): Mount {
  const { bindOptions } = mount;
  if (bindOptions === undefined) return mount;
  return { ...mount, bindOptions: { propagation: DEFAULT_PROPAGATION, ...bindOptions } };
}

function byTarget(a: { readonly file?: FileTarget }, b: { readonly file?: FileTarget }): number {
  return (a.file?.name ?? "").localeCompare(b.file?.name ?? "");
}

function isEndpointDirty(service: Service, task: Task): boolean {
  // Ports are not allocated yet, and will follow the current service.
  if (!isTaskStateAtLeast(task.status.state, "pending")) return false;
  const wanted = service.spec.endpointSpec?.ports ?? [];
  const had = task.endpoint?.spec.ports ?? [];
  if (!sameValue(wanted.filter(isHostMode), had.filter(isHostMode))) return true;
  if (isOnHostNetwork(service.spec.taskTemplate)) return false;
  // For the first published port or route: a running container cannot get the ingress network's interface.
  const isReached = wanted.length > 0 || httpRoutesOf(service.spec).length > 0;
  return isReached && task.networksAttachments.every(({ network }) => network.overlay);
}

function isHostMode(port: PortConfig): boolean {
  return port.publishMode === "host";
}
