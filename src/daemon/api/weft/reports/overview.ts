/**
 * `/weft/overview`: nodes, services, tasks and traffic of the whole cluster in one answer, for `weft ui`. It holds no
 * environments, labels or logs. A worker also gets no task's error.
 */

import { defined, present } from "../../../../base/data/defined.ts";
import type { Cause } from "../../../../manager/causes/cause.ts";
import type { Diagnosis } from "../../../../manager/causes/diagnosis.ts";
import { nodeCauses } from "../../../../manager/causes/nodes/node-causes.ts";
import { scalingLines } from "../../../../manager/causes/services/scale-causes.ts";
import { snapshotCauses } from "../../../../manager/causes/snapshot-causes.ts";
import { restartsOfTask } from "../../../../manager/orchestrator/slots/restart-counts.ts";
import { isCanary } from "../../../../manager/orchestrator/slots/slots.ts";
import { runningRelease } from "../../../../manager/releases/running-release.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import { releasesIn } from "../../../../manager/store/records/releases.ts";
import {
  snapshotResults,
  snapshotSettings,
} from "../../../../manager/store/records/snapshot-records.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { publishedPorts } from "../../../../shared/cluster/networks/predefined-networks.ts";
import { presenceOf } from "../../../../shared/cluster/nodes/node-state.ts";
import {
  isJob,
  isTerminal,
  type Node,
  type Service,
  type Task,
} from "../../../../shared/cluster/objects.ts";
import { publishAccess } from "../../../../shared/cluster/ports/publish-labels.ts";
import { httpRoutesOf, routeNames } from "../../../../shared/cluster/routes/http-labels.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";
import type { KernelMesh } from "../../../../shared/mesh/kernel-mesh.ts";
import { keyOfSharer } from "../../../../shared/mesh/mesh.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireLeaderForMember } from "../../request/manager.ts";
import { causeForWorkers, diagnoserFor } from "../../server/worker-view.ts";
import { statusOfService } from "../../services/service-view.ts";
import type { ClusterEvent } from "../../system/cluster-events.ts";
import { statusMessage } from "../../wire/node.ts";
import { floatingAddresses } from "../mesh/floating.ts";
import type { FloatingAddressAnswer } from "../mesh/floating-answer.ts";
import { encodeCause } from "./cause-answer.ts";
import type {
  OverviewAnswer,
  OverviewHistoryStep,
  OverviewMark,
  OverviewNode,
  OverviewOneOff,
  OverviewRelease,
  OverviewService,
  OverviewTask,
} from "./overview-answer.ts";

/** The time for which ended tasks and events are shown. A task stays while a cause names it. */
const MS_SHOWN = 15 * 60_000;

/** The number of a service's host names that are shown. */
const ROUTES_SHOWN = 20;

export async function getOverview(call: ApiCall): Promise<Answer> {
  const manager = requireLeaderForMember(call.context);
  const withHistory = call.query.get("history") === "true";
  const { kernels } = await manager.surveyMesh(withHistory ? "history" : "traffic");
  const now = call.context.clock.now();
  const marks = marksOf(call.context.events.remembered(), now);
  const shown = overviewOf(manager.store.view(), kernels, now, call.isFromWorker);
  const Services = withHolders(shown.Services, floatingAddresses(call.context.backend));
  const overview = { ...shown, Services, Marks: marks };
  const body = withHistory ? { ...overview, History: historyOf(kernels.values()) } : overview;
  return { status: 200, body };
}

function withHolders(
  services: readonly OverviewService[],
  addresses: readonly FloatingAddressAnswer[],
): readonly OverviewService[] {
  return services.map((service) => {
    const Floating = addresses
      .filter(({ Services }) => Services.includes(service.Name))
      .map(({ Address, Holder }) => ({ Address, ...defined({ Holder }) }));
    return Floating.length === 0 ? service : { ...service, Floating };
  });
}

export function overviewOf(
  snapshot: Snapshot,
  kernels: ReadonlyMap<string, KernelMesh>,
  now: number,
  isForWorker = false,
): Omit<OverviewAnswer, "Marks"> {
  const diagnose = diagnoserFor(isForWorker, snapshot, now);
  const services = snapshot
    .list("service")
    .map((service) => serviceOf(service, snapshot, diagnose(service)));
  const named = new Set(services.flatMap(({ Causes }) => Causes.flatMap(({ TaskIDs }) => TaskIDs)));
  const isShown = ({ id, status }: Task) =>
    !isTerminal(status.state) || now - Date.parse(status.timestamp) <= MS_SHOWN || named.has(id);
  const ofSnapshots = snapshotCauses(snapshot, now).map((cause) =>
    isForWorker ? causeForWorkers(cause) : cause,
  );
  return {
    At: now,
    Nodes: snapshot.list("node").map((node) => nodeOf(node, snapshot, ofSnapshots)),
    Services: services,
    Tasks: snapshot
      .list("task")
      .filter((task) => task.oneOff === undefined && isShown(task))
      .map((task) => taskOf(task, snapshot, isForWorker)),
    Traffic: Object.fromEntries(
      Array.from(kernels, ([nodeID, { traffic }]) => [
        nodeID,
        sumsByPort(traffic?.endpoints ?? []),
      ]),
    ),
    ...requestsOf(kernels),
    ...newestReleases(snapshot),
    ...present({ Maintenance: findCluster(snapshot)?.maintenance?.map(({ stack }) => stack) }),
    ...defined({
      Snapshots:
        snapshotSettings(snapshot) &&
        defined({ CompleteAt: snapshotResults(snapshot).completeAtMs }),
    }),
  };
}

function newestReleases(snapshot: Snapshot): Pick<OverviewAnswer, "Releases"> {
  const newest = [...releasesIn(snapshot).values()].flatMap((releases) => releases.slice(-1));
  const stacks = newest.map(
    ({ stack, number, repeats, state, createdAt }): [string, OverviewRelease] => [
      stack,
      {
        Number: number,
        Result: state.kind,
        Since: state.kind === "under way" ? createdAt : state.at,
        ...defined({ Repeats: repeats, Running: runningRelease(snapshot, stack)?.number }),
      },
    ],
  );
  return stacks.length === 0 ? {} : { Releases: Object.fromEntries(stacks) };
}

function requestsOf(kernels: ReadonlyMap<string, KernelMesh>): Pick<OverviewAnswer, "Requests"> {
  const nodes = Array.from(kernels).flatMap(([nodeID, { routes }]) => {
    if (routes === undefined) return [];
    const services = Object.entries(routes).map(
      ([id, { requests, latencies }]) =>
        [id, { Statuses: requests, Latencies: latencies }] as const,
    );
    return [[nodeID, Object.fromEntries(services)] as const];
  });
  return nodes.length === 0 ? {} : { Requests: Object.fromEntries(nodes) };
}

function nodeOf(node: Node, snapshot: Snapshot, ofSnapshots: readonly Cause[]): OverviewNode {
  return {
    ID: node.id,
    Hostname: node.spec.name ?? node.description?.hostname ?? node.id,
    Role: node.spec.role,
    Leader: node.managerStatus?.leader ?? false,
    State: node.status.state,
    Availability: node.spec.availability,
    Addr: node.status.addr,
    ...defined({ Version: node.description?.version }),
    Message: statusMessage(node),
    Causes: [
      ...nodeCauses(snapshot, node),
      ...ofSnapshots.filter(({ nodeIDs }) => nodeIDs.includes(node.id)),
    ].map(encodeCause),
    ...present({ OneOffs: snapshot.tasksOfNode(node.id).flatMap(oneOffOf) }),
  };
}

function oneOffOf({ id, oneOff, serviceAnnotations, status }: Task): OverviewOneOff | [] {
  if (oneOff === undefined || isTerminal(status.state)) return [];
  return {
    ID: id,
    ServiceID: oneOff.serviceID,
    Name: serviceAnnotations.name,
    State: status.state,
  };
}

function serviceOf(service: Service, snapshot: Snapshot, diagnosis: Diagnosis): OverviewService {
  const { job, tasks } = diagnosis;
  const { spec, updateStatus, endpoint } = service;
  const { RunningTasks, DesiredTasks } = statusOfService(service, snapshot);
  const names = httpRoutesOf(spec).flatMap(routeNames);
  const isGlobal = spec.mode.global !== undefined;
  const ports = endpoint ? publishedPorts(endpoint, spec.taskTemplate) : [];
  return {
    ID: service.id,
    Name: spec.name,
    Image: spec.taskTemplate.containerSpec.image.replace(/@sha256:.*/s, ""),
    Mode: isJob(spec) ? "job" : isGlobal ? "global" : "replicated",
    // Docker's numbers leave out the tasks of a global service on lost nodes.
    Running: tasks?.running ?? RunningTasks,
    Desired: tasks?.total ?? DesiredTasks,
    ...defined({ Stack: stackOf(spec), Scaling: scalingLines(service) }),
    Condition: diagnosis.condition,
    Summary: diagnosis.summary,
    Causes: diagnosis.causes.map(encodeCause),
    ...present({ Remarks: diagnosis.remarks }),
    Restarts: diagnosis.restarts,
    ...defined({ Job: job && { Completed: job.completed, Failed: job.failed, Total: job.total } }),
    Ports: ports.map(({ protocol, publishedPort, targetPort, publishMode, sharer }) => ({
      Protocol: protocol,
      PublishedPort: publishedPort ?? 0,
      TargetPort: targetPort,
      Mode: publishMode,
      ...defined({
        Sharer: sharer,
        Addresses: publishAccess(spec.labels, publishedPort ?? 0).boundTo,
      }),
    })),
    ...defined({
      Routes: names.length === 0 ? undefined : names.slice(0, ROUTES_SHOWN),
      Update: updateStatus && {
        State: updateStatus.state,
        Message: updateStatus.message,
        ...defined({ StartedAt: updateStatus.startedAt }),
      },
    }),
  };
}

function taskOf(task: Task, snapshot: Snapshot, isForWorker: boolean): OverviewTask {
  const { state, timestamp, message, err } = task.status;
  const isLost =
    !isTerminal(state) && presenceOf(task, snapshot.get("node", task.nodeID ?? "")) !== "present";
  return {
    ID: task.id,
    ServiceID: task.serviceID,
    ...defined({ Slot: task.jobIteration === undefined ? task.slot : undefined }),
    NodeID: task.nodeID ?? "",
    State: state,
    DesiredState: task.desiredState,
    Since: timestamp,
    Message: isForWorker ? message : (err ?? message),
    Restarts: restartsOfTask(task),
    ...present({ Lost: isLost, Canary: isCanary(task) }),
  };
}

type Sums = Record<string, [number, number]>;

function sumsByPort(endpoints: NonNullable<KernelMesh["traffic"]>["endpoints"]): Sums {
  const sums: Sums = {};
  for (const { connections, receivedBytes, sentBytes, ...port } of endpoints) {
    add(sums, keyOfSharer(port), connections, receivedBytes + sentBytes);
  }
  return sums;
}

export function marksOf(events: readonly ClusterEvent[], now: number): readonly OverviewMark[] {
  return events.flatMap(({ Type, Actor, timeNano }): OverviewMark[] => {
    const At = timeNano / 1e6;
    const { name = "" } = Actor.Attributes;
    const state = Actor.Attributes[Type === "node" ? "state.new" : "updatestate.new"];
    if (now - At > MS_SHOWN || state === undefined) return [];
    if (Type !== "node" && Type !== "service") return [];
    return [{ At, ID: Actor.ID, Name: name, Kind: Type, State: state }];
  });
}

/** Sums the traffic history of all nodes. Their steps begin at the same moments. */
export function historyOf(kernels: Iterable<KernelMesh>): readonly OverviewHistoryStep[] {
  const steps = new Map<number, Sums>();
  for (const { traffic } of kernels) {
    for (const { at, ports } of traffic?.history ?? []) {
      const sums = steps.get(at) ?? {};
      for (const { port, connections, bytes } of ports) add(sums, port, connections, bytes);
      steps.set(at, sums);
    }
  }
  return Array.from(steps, ([At, Ports]) => ({ At, Ports })).sort((a, b) => a.At - b.At);
}

function add(sums: Sums, port: string, connections: number, bytes: number): void {
  const [before, bytesBefore] = sums[port] ?? [0, 0];
  sums[port] = [before + connections, bytesBefore + bytes];
}
