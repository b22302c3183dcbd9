/** The meaning of the labels `weft.scale.*`. Pure. */
import { LABELS } from "../labels/label-table.ts";
import type { Service, ServiceSpec, Version } from "../objects.ts";
import { followsVolumes, isLocalVolume } from "../volumes/local-volumes.ts";

/** A load within this share of the target changes nothing. */
export const TOLERANCE = 0.1;

export interface ScalePolicy {
  readonly min: number;
  readonly max: number;
  /** The target for each task. */
  readonly cores: number;
}

/** Undefined unless the replicas follow the load. */
export function scalePolicyOf(spec: ServiceSpec): ScalePolicy | undefined {
  const [max, cores] = [LABELS.scaleMax.of(spec.labels), LABELS.scaleCPU.of(spec.labels)];
  if (max === undefined || cores === undefined) return undefined;
  const min = LABELS.scaleMin.of(spec.labels);
  return unscalable(spec, LABELS.scaleMax.name) === undefined ? { min, max, cores } : undefined;
}

/** Whether deploys and rollbacks leave the number of replicas as it is. */
export function keepsReplicas(spec: ServiceSpec): boolean {
  return LABELS.scaleKeep.of(spec.labels) || scalePolicyOf(spec) !== undefined;
}

export function replicasOf({ mode }: ServiceSpec): number {
  return mode.replicated?.replicas ?? 0;
}

export function inRange({ min, max }: ScalePolicy, replicas: number): number {
  return Math.min(max, Math.max(min, replicas));
}

/** The spec with this number, or the nearest one that its labels allow. 0 stops any service. */
export function withReplicas(spec: ServiceSpec, wanted: number): ServiceSpec {
  if (spec.mode.replicated === undefined) return spec;
  const policy = scalePolicyOf(spec);
  const replicas = policy === undefined || wanted === 0 ? wanted : inRange(policy, wanted);
  return { ...spec, mode: { replicated: { replicas } } };
}

/** The spec after a rollback from `present` to `previous`. */
export function restoredSpec(present: ServiceSpec, previous: ServiceSpec): ServiceSpec {
  const isKept = keepsReplicas(present) || keepsReplicas(previous);
  return isKept ? withReplicas(previous, replicasOf(present)) : previous;
}

/** The last change of the spec that was not the autoscaler's. */
export function lastEditOf({ version, specWrittenIn = version, autoscaling }: Service): Version {
  const last = autoscaling?.last;
  return last?.writtenIn.index === specWrittenIn.index ? last.editedIn : specWrittenIn;
}

/** A request without a mode means a replicated service. */
export function noReplicas({ mode }: ServiceSpec, key: string): string | undefined {
  const other = mode.global ?? mode.globalJob ?? mode.replicatedJob;
  return other && `label ${key} has no effect on a global service or a job: remove it`;
}

export function unscalable(spec: ServiceSpec, key: string): string | undefined {
  const { labels, taskTemplate } = spec;
  const min = LABELS.scaleMin.of(labels);
  if ((LABELS.scaleMax.of(labels) ?? min) < min)
    return `label ${key} is below ${LABELS.scaleMin.name}=${min}: raise it, or lower the minimum`;
  const volume = taskTemplate.containerSpec.mounts?.find(isLocalVolume);
  if (volume === undefined || !followsVolumes(labels)) return noReplicas(spec, key);
  return `label ${key}: new replicas would share the local volume ${volume.source}, or start with an empty one. Use a network volume, or declare it as a cache with ${LABELS.failover.name}=0`;
}

export function unreachableTarget(spec: ServiceSpec, key: string): string | undefined {
  const limit = (spec.taskTemplate.resources?.limits?.nanoCPUs ?? 0) / 1e9;
  const target = LABELS.scaleCPU.of(spec.labels) ?? 0;
  if (limit === 0 || target * (1 + TOLERANCE) < limit) return undefined;
  return `label ${key}: the service would never grow, because its CPU limit of ${limit} keeps tasks from exceeding ${target} cores by ${100 * TOLERANCE}%. Write for example ${limit / 2}, or raise the limit`;
}
