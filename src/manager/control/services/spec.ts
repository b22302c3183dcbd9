/**
 * Checks a service's spec without its labels and the rest of the cluster. Pure. Checks, order and texts are SwarmKit's
 * (manager/controlapi/service.go). A refused service stops the rest of its stack. So a value that Docker accepts is
 * accepted here, and the service's tasks show why they cannot run.
 */

import { isIP } from "node:net";
import { InvalidParameterError, SystemError } from "../../../base/errors.ts";
import { NANOSECONDS_PER_MILLISECOND } from "../../../base/text/duration.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { TASKS_MAX } from "../../../shared/cluster/labels/scale-values.ts";
import { parseConstraints } from "../../../shared/cluster/nodes/constraints.ts";
import {
  type ContainerSpec,
  type EndpointSpec,
  type HealthConfig,
  type Labels,
  NO_CONTAINER,
  type PortConfig,
  type Resources,
  type ServiceSpec,
  type TaskSpec,
  type UpdateConfig,
} from "../../../shared/cluster/objects.ts";
import { checkTemplates } from "../../../shared/cluster/tasks/template.ts";
import { checkDefinitionSize, checkPortCount } from "../limits.ts";
import { validateReferences } from "../payloads/payload-writes.ts";
import { rpcError } from "../rpc-errors.ts";
import { isImageReference } from "./image-reference.ts";
import { checkName } from "./service-names.ts";

/** Thousandths of a core, in NanoCPUs. */
const MIN_NANO_CPUS = 1_000_000;
const MIN_MEMORY_BYTES = 4 * 1024 * 1024;

/** Throws the first error of the spec. */
export function validateServiceSpec(spec: ServiceSpec): void {
  validateRuntime(spec);
  if (Object.keys(spec.mode).length > 1) {
    throw new InvalidParameterError("must specify only one service mode");
  }
  validateMode(spec.mode);
  checkName(spec.name);
  checkDefinitionSize(`service ${spec.name}`, [spec.labels, spec.taskTemplate]);
  checkPortCount(spec.endpointSpec?.ports ?? [], spec.labels);
  validateTask(spec.taskTemplate, spec.labels);
  if (spec.updateConfig !== undefined) validateUpdate(spec.updateConfig);
  if (spec.endpointSpec !== undefined) validateEndpoint(spec.endpointSpec);
}

/** The warnings about invalid name servers. Docker 29 refuses such a service. Older versions accept it. */
export function nameServerWarnings({ taskTemplate }: ServiceSpec): readonly string[] {
  const { nameservers = [] } = taskTemplate.containerSpec.dnsConfig ?? {};
  const wrong = nameservers.filter((server) => isIP(server) === 0);
  return wrong.length === 0
    ? []
    : [`tasks cannot use a name server that is no IP address: replace ${shortList(wrong)}`];
}

/** The warnings about options in the older field `Networks`. Nodes read a network's options only from the task's own spec. */
export function olderNetworksWarnings({ networks = [] }: ServiceSpec): readonly string[] {
  if (networks.every(({ driverOpts }) => driverOpts === undefined)) return [];
  return ["DriverOpts have no effect in the deprecated field Networks: use TaskTemplate.Networks"];
}

/** The ports for which the user has chosen a published port. */
export function publishedPorts(spec: EndpointSpec | undefined): readonly PortConfig[] {
  return (spec?.ports ?? []).filter((port) => port.publishedPort !== undefined);
}

function validateRuntime({ taskTemplate, mode }: ServiceSpec): void {
  const { runtime = "container", containerSpec, pluginSpec } = taskTemplate;
  const isPlugin = runtime === "plugin";
  if (isPlugin && mode.replicated !== undefined) {
    throw new InvalidParameterError("plugins must not use replicated mode");
  }
  if (!isPlugin && runtime !== "container") throw new InvalidParameterError("unsupported runtime");
  if (isPlugin ? pluginSpec === undefined : containerSpec === NO_CONTAINER) {
    throw new InvalidParameterError("mismatched Runtime and *Spec fields");
  }
  // The answer of an Engine without experimental features.
  if (isPlugin) throw new SystemError('runtime type "plugin" only supported in experimental');
}

/** Refuses too many tasks. Docker accepts any number, and its managers run out of memory. */
function validateMode({ replicated, replicatedJob }: ServiceSpec["mode"]): void {
  const { maxConcurrent = 0, totalCompletions = 0 } = replicatedJob ?? {};
  const most = Math.max(replicated?.replicas ?? 0, maxConcurrent, totalCompletions);
  if (most > TASKS_MAX) {
    throw invalid(
      `ServiceSpec: ${most} tasks are asked for, and a service has ${TASKS_MAX} at most`,
    );
  }
}

function validateTask(task: TaskSpec, labels: Labels): void {
  validateResources(task.resources?.limits);
  validateResources(task.resources?.reservations);
  if ((task.restartPolicy?.delay ?? 0) < 0) {
    throw invalid("TaskSpec: restart-delay cannot be negative");
  }
  if ((task.restartPolicy?.window ?? 0) < 0) {
    throw invalid("TaskSpec: restart-window cannot be negative");
  }
  try {
    parseConstraints(task.placement?.constraints ?? []);
  } catch (error) {
    if (error instanceof InvalidParameterError) throw rpcError("Unknown", error.message);
    throw error;
  }
  validateContainer(task.containerSpec, labels);
}

function validateResources(resources: Resources | undefined): void {
  const { nanoCPUs = 0, memoryBytes = 0 } = resources ?? {};
  if (nanoCPUs !== 0 && nanoCPUs < MIN_NANO_CPUS) {
    throw invalid(`invalid cpu value ${formatFloat(nanoCPUs / 1e9)}: Must be at least 0.001`);
  }
  if (memoryBytes !== 0 && memoryBytes < MIN_MEMORY_BYTES) {
    throw invalid(`invalid memory value ${memoryBytes}: Must be at least 4MiB`);
  }
}

function validateContainer(container: ContainerSpec, labels: Labels): void {
  if (container.image === "") throw invalid("ContainerSpec: image reference must be provided");
  if (!isImageReference(container.image)) {
    const image = JSON.stringify(container.image);
    throw invalid(`ContainerSpec: ${image} is not a valid repository/tag`);
  }
  try {
    checkTemplates(container, labels);
  } catch (error) {
    if (error instanceof InvalidParameterError) throw invalid(error.message);
    throw error;
  }
  const targets = new Set<string>();
  for (const { target } of container.mounts ?? []) {
    if (targets.has(target)) throw invalid(`ContainerSpec: duplicate mount point: ${target}`);
    targets.add(target);
  }
  if (container.healthcheck !== undefined) validateHealth(container.healthcheck);
  validateReferences(container);
}

function validateHealth(health: HealthConfig): void {
  const times = [
    ["Interval", health.interval],
    ["Timeout", health.timeout],
    ["StartPeriod", health.startPeriod],
  ] as const;
  for (const [name, value] of times) {
    if (value !== undefined && value !== 0 && value < NANOSECONDS_PER_MILLISECOND) {
      throw invalid(`ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`);
    }
  }
  if ((health.retries ?? 0) < 0) {
    throw invalid("ContainerSpec: Retries in HealthConfig cannot be negative");
  }
}

function validateUpdate(update: UpdateConfig): void {
  if ((update.delay ?? 0) < 0) throw invalid("TaskSpec: update-delay cannot be negative");
  if ((update.monitor ?? 0) < 0) throw invalid("TaskSpec: update-monitor cannot be negative");
  const ratio = update.maxFailureRatio ?? 0;
  if (ratio < 0 || ratio > 1) {
    throw invalid("TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1");
  }
}

function validateEndpoint(endpoint: EndpointSpec): void {
  if (endpoint.mode === "dnsrr" && endpoint.ports.some((port) => port.publishMode === "ingress")) {
    throw invalid("EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
  }
  const seen = new Set<string>();
  for (const port of publishedPorts(endpoint)) {
    const key = `${port.protocol}/${port.publishedPort}`;
    if (seen.has(key)) throw invalid("EndpointSpec: duplicate published ports provided");
    seen.add(key);
  }
}

function invalid(description: string): Error {
  return rpcError("InvalidArgument", description);
}

/** Formats a number as Go's %g does, with an exponent of two digits below 0.0001. */
function formatFloat(value: number): string {
  if (value === 0 || Math.abs(value) >= 1e-4) return String(value);
  return value.toExponential().replace(/e([+-])(\d)$/, "e$10$2");
}
