/** Labels with a valid value that do not fit the rest of their service or container. Pure. */

import { isOnHostNetwork } from "../networks/predefined-networks.ts";
import { type ContainerSpec, isJob, type ServiceSpec } from "../objects.ts";
import { noReplicas, unreachableTarget, unscalable } from "../services/scale-labels.ts";
import { keepsData } from "../tasks/failover.ts";
import { WILDCARDS } from "./address-values.ts";
import type { Label } from "./label.ts";
import { LABELS } from "./label-table.ts";

/** Gives one sentence with its fix, or undefined if the label fits. */
type Rule<Owner> = (owner: Owner, key: string, text: string) => string | undefined;
export type Rules<Owner> = ReadonlyMap<Label, Rule<Owner>>;

export type Container = Pick<ContainerSpec, "labels" | "mounts">;

export const SERVICE_RULES: Rules<ServiceSpec> = new Map<Label, Rule<ServiceSpec>>([
  [LABELS.canary, noRoomForCanary],
  [LABELS.rebalance, fixedTasks],
  [LABELS.scaleKeep, noReplicas],
  [LABELS.scaleMax, unscalable],
  [LABELS.scaleCPU, unreachableTarget],
  [LABELS.publishAllow, wildcardClients],
  [LABELS.prefer, stickyClients],
  [LABELS.schedule, noJob],
]);

export const CONTAINER_RULES: Rules<Container> = new Map([[LABELS.shmSize, otherShm]]);

function noRoomForCanary(spec: ServiceSpec, key: string): string | undefined {
  const obstacle = canaryObstacleOf(spec);
  return obstacle && `label ${key} ${obstacle}`;
}

/** Why the service cannot run a canary beside its tasks. */
export function canaryObstacleOf(spec: ServiceSpec): string | undefined {
  const { mode, taskTemplate, endpointSpec, updateConfig } = spec;
  if (isJob(spec)) return "has no effect on a job: remove it";
  const hasHostPort = endpointSpec?.ports.some(
    ({ publishMode, publishedPort }) => publishMode === "host" && publishedPort !== undefined,
  );
  if (mode.global !== undefined && (hasHostPort === true || isOnHostNetwork(taskTemplate))) {
    return "needs a second task on a node, which a global service with its host's ports cannot have: remove it";
  }
  if (keepsData(taskTemplate) && updateConfig?.order !== "start-first") {
    return "would run two versions with the same writable mount: remove it, make the mount read-only, or allow that with --update-order start-first";
  }
  return undefined;
}

function fixedTasks(spec: ServiceSpec, key: string): string | undefined {
  const isFixed = spec.mode.global !== undefined || isJob(spec);
  if (!isFixed || LABELS.rebalance.of(spec.labels) !== "auto") return undefined;
  return `label ${key}=auto has no effect on a global service or a job: remove it`;
}

/** A wildcard address matches no client, and opening the port would be a guess. */
function wildcardClients(_spec: ServiceSpec, key: string, text: string): string | undefined {
  const address = text.split(",").find((word) => WILDCARDS.has(word.trim()));
  if (address === undefined) return undefined;
  return `label ${key}: ${address.trim()} matches no client. Write 0.0.0.0/0 for all IPv4 clients and ::/0 for all IPv6 clients, or 127.0.0.1 for only the hosts' own processes`;
}

function stickyClients({ labels }: ServiceSpec, key: string): string | undefined {
  if (LABELS.prefer.of(labels) === undefined || LABELS.sticky.of(labels) === "none")
    return undefined;
  return `labels ${key} and ${LABELS.sticky.name} contradict each other, because a sticky client reaches the same task through every node, near or not: remove one of them`;
}

function noJob(spec: ServiceSpec, key: string): string | undefined {
  if (isJob(spec)) return undefined;
  return `label ${key}: only a job can have a schedule. Create the service with --mode replicated-job or global-job, or set deploy.mode in a stack file`;
}

/** The Engine ignores the size unless it makes /dev/shm itself. */
function otherShm({ labels, mounts }: Container, key: string): string | undefined {
  if (LABELS.shmSize.of(labels) === undefined) return undefined;
  const beside = (other: string) => `label ${key} has no effect with ${other}: remove one of them`;
  const ipc = LABELS.ipc.of(labels) ?? "private";
  if (ipc !== "private" && ipc !== "shareable") return beside(`${LABELS.ipc.name}=${ipc}`);
  const isMounted = mounts?.some(({ target }) => /^\/dev\/shm\/?$/.test(target));
  return isMounted ? beside("a mount at /dev/shm") : undefined;
}
