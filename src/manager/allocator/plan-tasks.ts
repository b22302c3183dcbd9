/** Plans the addresses and ports of tasks. A task that cannot be allocated gets the reason in its status. */

import { assert } from "../../base/assert.ts";
import { present } from "../../base/data/defined.ts";
import { CHANGES_PER_PASS, OBJECTS_PER_PASS_MIN } from "../../base/time-budget.ts";
import type { Network, NetworkAttachment, Service, Task } from "../../shared/cluster/objects.ts";
import { haveSameTargets } from "../../shared/cluster/routes/route-targets.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { isTaskDirty } from "../../shared/cluster/tasks/task-dirty.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { batchesOf, weightOf } from "../store/batches.ts";
import { findIngressNetwork } from "../store/queries/finders.ts";
import { missingPayload } from "../store/queries/payload-versions.ts";
import {
  localNetworks,
  missingNetwork,
  serviceNetworks,
} from "../store/queries/service-networks.ts";
import type { Snapshot } from "../store/store.ts";
import type { BacklogView } from "./backlog.ts";
import { type EndpointResult, NO_INGRESS_NETWORK, needsIngress } from "./endpoints.ts";
import type { NetworkPools } from "./network-pools.ts";
import {
  type EndpointsByService,
  nameOf,
  orRefusal,
  type ServiceEndpoint,
} from "./plan-endpoints.ts";
import type { Problems } from "./problems.ts";

/**
 * Plans new tasks first, then tasks that could not be allocated earlier. The latter take turns, because there may be
 * more of them than one pass can examine.
 */
export function planTasks(
  snapshot: Snapshot,
  pools: NetworkPools,
  init: {
    readonly backlog: BacklogView;
    /** The due tasks that `planSuccessors` has left. */
    readonly due: readonly string[];
    readonly endpoints: EndpointsByService;
    readonly now: string;
    readonly isOutOfTime: () => boolean;
    readonly problems: Problems;
  },
) {
  const { backlog, due, endpoints, now, isOutOfTime, problems } = init;
  const tasks: Task[] = [];
  let examined = 0;
  let room = CHANGES_PER_PASS;
  const hasRoom = () => room > 0 && (examined < OBJECTS_PER_PASS_MIN || !isOutOfTime());
  const plan = (id: string) => {
    examined += 1;
    const task = snapshot.get("task", id);
    const entry =
      task &&
      (ofOneOff(task) ??
        endpoints.get(task.serviceID) ??
        allocated(snapshot, backlog, task.serviceID));
    if (task === undefined || entry === undefined) return;
    const result = orRefusal(() => allocateTask(snapshot, task, entry, pools, now));
    const isFailed = result !== undefined && "kind" in result;
    const changed = isFailed ? waiting(task, result.reason, now) : result;
    if (changed === undefined) return;
    if (isFailed) problems.add(`task ${task.id} of ${nameOf(entry.service)}`, result.reason);
    tasks.push(changed);
    room -= weightOf([changed]);
  };
  for (const id of backlog.newTasks) {
    if (!hasRoom()) return { tasks, retried: [], hasMore: true };
    plan(id);
  }
  for (const [at, id] of due.entries()) {
    if (!hasRoom()) return { tasks, retried: due.slice(0, at), hasMore: true };
    plan(id);
  }
  return { tasks, retried: due, hasMore: false };
}

/**
 * Allocates waiting successors before anything else. A task may have stopped only to free its addresses, and its update
 * would stall if another task or a new service took them.
 */
export function planSuccessors(
  snapshot: Snapshot,
  pools: NetworkPools,
  { backlog, now }: { readonly backlog: BacklogView; readonly now: string },
): readonly Task[] {
  const tasks: Task[] = [];
  let room = CHANGES_PER_PASS;
  for (const id of backlog.dueTasks) {
    const task = snapshot.get("task", id);
    if (task?.orchestration?.origin === undefined || room <= 0) continue;
    const entry = task.status.fullNetworks && allocated(snapshot, backlog, task.serviceID);
    const result = entry && orRefusal(() => allocateTask(snapshot, task, entry, pools, now));
    if (result === undefined || "kind" in result || result.status.state === "new") continue;
    tasks.push(result);
    room -= weightOf([result]);
  }
  return tasks;
}

/** A task of `weft run` is allocated like that of a service without ports and virtual IPs. */
function ofOneOff(task: Task): ServiceEndpoint | undefined {
  if (task.oneOff === undefined) return undefined;
  const { serviceID: id, version, createdAt, updatedAt, specVersion } = task;
  const spec = { ...task.serviceAnnotations, taskTemplate: task.spec, mode: {} };
  const endpoint = { spec: { mode: "dnsrr", ports: [] }, ports: [], virtualIPs: [] } as const;
  const service = { id, version, createdAt, updatedAt, specVersion, spec };
  return { service, result: { kind: "endpoint", endpoint }, isChanged: false };
}

/** The known result for a service that this pass has not examined. Undefined if the next pass has to examine it. */
function allocated(
  snapshot: Snapshot,
  backlog: BacklogView,
  serviceID: string,
): ServiceEndpoint | undefined {
  if (backlog.servicesToCheck.has(serviceID)) return undefined;
  const service = snapshot.get("service", serviceID);
  if (service === undefined) return undefined;
  const refusal = backlog.refusedServices.get(serviceID);
  const { endpoint } = service;
  if (refusal !== undefined) {
    return { service, result: { kind: "refused", reason: refusal.reason }, isChanged: false };
  }
  if (endpoint === undefined) return undefined;
  return { service, result: { kind: "endpoint", endpoint }, isChanged: false };
}

/**
 * Gives newly published ports to the tasks that keep running. Looks only at changed services. A service whose tasks do
 * not fit into this pass is left for the next one.
 */
export function planPublishedLater(snapshot: Snapshot, endpoints: EndpointsByService) {
  const all = [...endpoints.values()].flatMap(({ service, result, isChanged }) => {
    if (!isChanged || result.kind !== "endpoint") return [];
    const { endpoint } = result;
    return snapshot
      .tasksOfService(service.id)
      .filter(
        (task) =>
          task.endpoint !== undefined &&
          isWanted(task) &&
          (!haveSameTargets(task.endpoint, endpoint) ||
            !sameValue(task.endpoint.ports, endpoint.ports)) &&
          !isTaskDirty(service, task, snapshot.get("node", task.nodeID ?? "")),
      )
      .map((task) => ({ ...task, endpoint }));
  });
  const [tasks = []] = batchesOf(all);
  return { tasks, unfinishedServices: all.slice(tasks.length).map(({ serviceID }) => serviceID) };
}

/** The task as PENDING, or with the reason why it waits. Undefined if it already has that reason. */
function allocateTask(
  snapshot: Snapshot,
  task: Task,
  { service, result }: { readonly service: Service; readonly result: EndpointResult },
  pools: NetworkPools,
  now: string,
): Task | undefined {
  if (result.kind === "refused") return waiting(task, result.reason, now);
  const missing = missingNetwork(snapshot, { ...service.spec, taskTemplate: task.spec });
  if (missing !== undefined) return waiting(task, `network ${missing} not found`, now);
  const gone = missingPayload(snapshot, task.spec.containerSpec);
  if (gone !== undefined) return waiting(task, `${gone} not found`, now);
  const wanted = networksOf(snapshot, task, service);
  const networks = wanted.filter((network) => network !== undefined);
  if (networks.length < wanted.length) return waiting(task, NO_INGRESS_NETWORK, now);
  const owner = `service ${service.spec.name}` as const;
  // A task that has to wait takes no address, which another task may need in this pass.
  const full = networks.filter((network) => pools.of(network).isFullFor(owner));
  if (full[0] !== undefined) {
    const pool = pools.of(full[0]);
    return waiting(task, pool.retention(owner) ?? pool.exhausted, now, full);
  }
  const networksAttachments = networks.map((network): NetworkAttachment => {
    const { id, spec } = network;
    const addresses = pools.of(network).take(owner);
    assert(addresses !== undefined, `network ${id} is not full`);
    const kind = spec.ingress ? {} : ({ overlay: true } as const);
    return { network: { id, name: spec.name, ...kind }, addresses };
  });
  const local = localNetworks(snapshot, { ...service.spec, taskTemplate: task.spec });
  return {
    ...task,
    // A task of an earlier version has the ports of that version.
    endpoint: task.endpoint ?? result.endpoint,
    networksAttachments,
    ...present({ localNetworks: local }),
    status: { timestamp: now, state: "pending", message: "pending task scheduling" },
  };
}

/**
 * The task's networks without duplicates, the ingress network first. The first element is undefined if the task needs
 * the ingress network and there is none.
 */
function networksOf(
  snapshot: Snapshot,
  task: Task,
  service: Service,
): readonly (Network | undefined)[] {
  const spec = { ...service.spec, taskTemplate: task.spec };
  const own = new Set(serviceNetworks(snapshot, spec).map(({ network }) => network));
  return needsIngress(service) ? [findIngressNetwork(snapshot), ...own] : [...own];
}

function waiting(
  task: Task,
  err: string,
  now: string,
  full: readonly Network[] = [],
): Task | undefined {
  const { fullNetworks: known = [], ...status } = task.status;
  const fullNetworks = full.map(({ id }) => id);
  if (status.err === err && sameValue(known, fullNetworks)) return undefined;
  const lacks = fullNetworks.length === 0 ? {} : { fullNetworks };
  return { ...task, status: { ...status, timestamp: now, err, ...lacks } };
}
