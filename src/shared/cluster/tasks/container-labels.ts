/**
 * Container labels that set options of `docker run` which services do not have. They are part of the task template, so a
 * change rolls out and back with the tasks. They are read from a spec only: a container also has its image's labels. Pure.
 */
import { defined } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { Device, GPURequest } from "../labels/container-values.ts";
import { LABELS } from "../labels/label-table.ts";
import type { ContainerSpec, Labels } from "../objects.ts";

/** An option with its default value is absent. */
export interface ContainerOptions {
  readonly devices?: readonly Device[];
  readonly gpus?: readonly GPURequest[];
  readonly privileged?: true;
  readonly securityOpts?: readonly string[];
  readonly shmBytes?: number;
  readonly ipc?: string;
  readonly pid?: string;
}

/** Undefined without options. A wrong label that an earlier version has stored has no effect, as in that version. */
export function containerOptionsOf({
  labels,
}: Pick<ContainerSpec, "labels">): ContainerOptions | undefined {
  const options = labels && optionsOf(labels);
  return Object.keys(options ?? {}).length === 0 ? undefined : options;
}

const optionsOf = onceForEach(
  (labels: Labels): ContainerOptions =>
    defined({
      devices: LABELS.devices.of(labels),
      gpus: LABELS.gpus.of(labels),
      privileged: LABELS.privileged.of(labels),
      securityOpts: LABELS.securityOpt.of(labels),
      shmBytes: LABELS.shmSize.of(labels),
      ipc: LABELS.ipc.of(labels),
      pid: LABELS.pid.of(labels),
    }),
);
