/** Metrics of the cluster's services and nodes. Only the leader has them, so that nothing is counted twice. */

import { setImmediate } from "node:timers/promises";
import { type MetricFamily, type MetricSample, metric } from "../../base/metrics/metrics.ts";
import type { Cause } from "../../manager/causes/cause.ts";
import { type Diagnosis, diagnoser } from "../../manager/causes/diagnosis.ts";
import { hostProblemsOf } from "../../manager/causes/nodes/host-causes.ts";
import type { Snapshot } from "../../manager/store/store.ts";
import type { DockerNodeState, Node } from "../../shared/cluster/objects.ts";
import { statusOfService } from "../api/services/service-view.ts";
import { hostCertificateFamilies } from "./host-certificate-metrics.ts";
import { scaleFamilies } from "./scale-metrics.ts";
import { scheduleFamilies } from "./schedule-metrics.ts";
import { snapshotFamilies } from "./snapshot-metrics.ts";
import { volumeFamilies } from "./volume-metrics.ts";

const DOCKER_STATES: readonly DockerNodeState[] = ["ready", "unknown", "disconnected", "down"];

/** The number of tasks and services after which the leader does other work. They take about 10 ms. */
const OBJECTS_PER_TURN = 1_000;

type ServiceState = Diagnosis & ReturnType<typeof statusOfService> & { readonly service: string };

export async function clusterFamilies(
  snapshot: Snapshot,
  nowMs: number,
): Promise<readonly MetricFamily[]> {
  const diagnose = diagnoser(snapshot, nowMs);
  const services: ServiceState[] = [];
  let examined = 0;
  for (const each of snapshot.list("service")) {
    services.push({
      service: each.spec.name,
      ...statusOfService(each, snapshot),
      ...diagnose(each),
    });
    examined += 1 + snapshot.tasksOfService(each.id).length;
    if (examined < OBJECTS_PER_TURN) continue;
    examined = 0;
    await setImmediate();
  }
  return [
    ...serviceFamilies(services),
    ...scheduleFamilies(snapshot, nowMs),
    ...scaleFamilies(snapshot),
    ...nodeFamilies(snapshot),
    ...volumeFamilies(snapshot, nowMs),
    ...snapshotFamilies(snapshot, nowMs),
    ...hostCertificateFamilies(snapshot, nowMs),
  ];
}

function serviceFamilies(services: readonly ServiceState[]): readonly MetricFamily[] {
  const samples = (field: "DesiredTasks" | "RunningTasks" | "restarts") =>
    services.map((each) => ({ labels: { service: each.service }, value: each[field] }));
  const problems = services.flatMap(({ service, causes }) => problemSamples(service, causes));
  return [
    metric("weft_service_desired_tasks", samples("DesiredTasks")),
    metric("weft_service_running_tasks", samples("RunningTasks")),
    metric("weft_service_restarts", samples("restarts")),
    metric(
      "weft_service_condition",
      services.map(({ service, condition }) => ({ labels: { service, condition }, value: 1 })),
    ),
    metric("weft_service_problems", problems),
  ];
}

/** The samples of a service's problems. Causes of one kind and severity share a series. */
function problemSamples(service: string, causes: readonly Cause[]): readonly MetricSample[] {
  const samples = new Map<string, MetricSample>();
  for (const { kind, severity } of causes) {
    const key = `${kind} ${severity}`;
    const value = (samples.get(key)?.value ?? 0) + 1;
    samples.set(key, { labels: { service, kind, severity }, value });
  }
  return [...samples.values()];
}

function nodeFamilies(snapshot: Snapshot): readonly MetricFamily[] {
  const nodes = snapshot.list("node");
  return [
    metric(
      "weft_nodes",
      DOCKER_STATES.map((state) => ({
        labels: { state },
        value: nodes.filter(({ status }) => status.state === state).length,
      })),
    ),
    metric("weft_node_disk_low", nodes.flatMap(diskSamples)),
    metric(
      "weft_node_ready",
      nodes.map(({ id, description, status }) => ({
        labels: { node: description?.hostname ?? "", node_id: id },
        value: Number(status.state === "ready"),
      })),
    ),
  ];
}

function diskSamples(node: Node): readonly MetricSample[] {
  const labels = { node: node.description?.hostname ?? "", node_id: node.id };
  const paths = hostProblemsOf(node).flatMap((found) => (found.kind === "disk" ? found.path : []));
  return Array.from(new Set(paths), (path) => ({ labels: { ...labels, path }, value: 1 }));
}
