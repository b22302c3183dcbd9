/** A converged cluster: the managers' objects, the hosts' containers and all kernels agree with the users' specs. */

import { markOf } from "../../../../src/manager/local-volumes/move-marks.ts";
import type { Snapshot } from "../../../../src/manager/store/store.ts";
import { meetsExpressions } from "../../../../src/shared/cluster/nodes/constraints.ts";
import { isJob, isTerminal, type Service } from "../../../../src/shared/cluster/objects.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { kindOf } from "../operations/specs.ts";
import { APP, MIGRATION, serviceOf } from "../operations/timing.ts";
import { awaitsDrainedNode, awaitsExcludedNode } from "../operations/volume-policy.ts";
import { allArrivals } from "../packets.ts";
import type { Check } from "./check.ts";

export function convergence(cluster: Cluster): Check {
  return {
    name: "convergence",
    settled() {
      const { objects, nodes } = cluster;
      if (objects === undefined) return "no manager leads";
      if (objects.list("cluster")[0]?.rootRotation) return "the root certificate still rotates";
      return (
        first(nodes, (node) => nodeProblem(cluster, node)) ??
        first(objects.list("service"), (service) => serviceProblem(cluster, objects, service)) ??
        taskProblem(cluster, objects) ??
        first(nodes, (node) => kernelProblem(cluster, node))
      );
    },
  };
}

/** The ports of the mesh whose services have a task, by the service's name. */
export function servedPorts(cluster: Cluster): Map<string, number> {
  const running = new Set(cluster.programs.map(({ service }) => service));
  const ports = (cluster.objects?.list("service") ?? []).flatMap(({ spec: { name }, endpoint }) =>
    (endpoint?.ports ?? [])
      .filter(({ publishMode }) => publishMode === "ingress" && running.has(name))
      .map(({ publishedPort = 0 }) => [name, publishedPort] as const),
  );
  return new Map(ports);
}

function first<T>(items: Iterable<T>, problemOf: (item: T) => string | undefined) {
  for (const item of items) {
    const problem = problemOf(item);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function nodeProblem(cluster: Cluster, node: SimNode): string | undefined {
  const { state, error } = node.weft?.status() ?? { state: "without a daemon", error: "" };
  if (state !== "active" || error !== "") return `${node.name} is ${state} ${error}`;
  const { status } = cluster.objectOf(node) ?? {};
  if (status?.state !== "ready") return `for the leader ${node.name} is ${status?.state}`;
  const alive = node.weft
    ?.member()
    ?.gossip()
    .members.filter((member) => member.state === "alive").length;
  return alive === cluster.nodes.length ? undefined : `${node.name} gossips with ${alive} members`;
}

function serviceProblem(cluster: Cluster, objects: Snapshot, service: Service): string | undefined {
  const { name, mode, taskTemplate } = service.spec;
  const state = service.updateStatus?.state ?? "completed";
  const programs = cluster.programs.filter((program) => program.service === name);
  if (isJob(service.spec)) return programs.length === 0 ? undefined : `the job ${name} still runs`;
  if (name === APP && serviceOf(cluster, MIGRATION) === undefined) return undefined;
  if (programs.length === 0 && waitsForVolume(cluster, service)) return undefined;
  if (programs.length === 0 && awaitsDrainedNode(cluster, service)) return undefined;
  if (awaitsExcludedNode(cluster, service)) return undefined;
  if (hasOnlyUnusableCopies(objects, service)) return undefined;
  if (!state.endsWith("completed")) return `the update of ${name} is ${state}`;
  const active = objects.list("node").filter(({ spec }) => spec.availability === "active");
  const wanted = mode.replicated?.replicas ?? active.length;
  if (programs.length !== wanted) return `${name} has ${programs.length} of ${wanted} tasks`;
  if (mode.global && new Set(programs.map(({ host }) => host)).size < wanted)
    return `${name} has two tasks on one node`;
  const old = programs.find(({ config }) => config.image !== taskTemplate.containerSpec.image);
  return old && `${old.config.name} has the image ${old.config.image}`;
}

/** Whether moves have left a stale or partial copy on each node that the service may use. */
function hasOnlyUnusableCopies(objects: Snapshot, { spec: { taskTemplate } }: Service): boolean {
  const volume = taskTemplate.containerSpec.mounts?.[0]?.source ?? "";
  const allowed = objects
    .list("node")
    .filter(
      (node) =>
        node.spec.availability === "active" &&
        meetsExpressions(taskTemplate.placement?.constraints, node),
    );
  return allowed.length > 0 && allowed.every((node) => markOf(objects, volume, node) !== undefined);
}

/** Whether a task of another service has the volume. */
function waitsForVolume(cluster: Cluster, { spec }: Service): boolean {
  const [mount] = spec.taskTemplate.containerSpec.mounts ?? [];
  const isUsed = cluster.programs.some(({ config }) => config.mounts[0]?.target === mount?.target);
  return kindOf(spec.name) === "ledger" && isUsed;
}

function taskProblem(cluster: Cluster, objects: Snapshot): string | undefined {
  const running = new Set<string>();
  for (const node of cluster.nodes) {
    for (const [taskID, { config, isListening }] of node.engine.programs) {
      const task = objects.get("task", taskID);
      const states = `${task?.desiredState}/${task?.status.state}`;
      if (states !== "running/running" || !isListening) return `${config.name} runs as ${states}`;
      if (objects.get("node", task?.nodeID ?? "")?.spec.availability !== "active")
        return `${config.name} runs on the drained ${node.name}`;
      running.add(taskID);
    }
  }
  return first(objects.list("task"), ({ id, status: { state }, desiredState }) => {
    const isWaiting = state === "pending" && desiredState !== "remove";
    const isFine = running.has(id) || isWaiting || (isTerminal(state) && desiredState !== "remove");
    return isFine ? undefined : `task ${id} is ${desiredState}/${state} without a container`;
  });
}

/** Walks a packet for each of the kernel's choices. Together they must reach exactly the service's tasks. */
function kernelProblem(cluster: Cluster, node: SimNode): string | undefined {
  return first(servedPorts(cluster), ([service, port]) => {
    const unreached = new Set(cluster.programs.filter((program) => program.service === service));
    for (const arrival of allArrivals(cluster, node, port)) {
      if (arrival.kind !== "program")
        return `a client at ${node.name}:${port} is ${arrival.kind}: ${arrival.why}`;
      if (arrival.program.service !== service)
        return `${node.name}:${port} leads to ${arrival.program.service}`;
      unreached.delete(arrival.program);
    }
    const [missed] = unreached;
    return missed && `${node.name} sends no client to ${missed.config.name}`;
  });
}
