/** Reads and changes a service's spec in the form in which Docker's CLI writes it. Pure. */

import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import type { Labels } from "../../shared/cluster/objects.ts";

export function containerIn({ TaskTemplate }: Json): Json {
  return recordOf(recordOf(TaskTemplate)["ContainerSpec"]);
}

export function imageIn(spec: Json): string {
  return stringOf(containerIn(spec)["Image"]) ?? "";
}

export function mountsIn(spec: Json): readonly Json[] {
  return listOf(containerIn(spec)["Mounts"]).map(recordOf);
}

export function volumeLabelsOf({ VolumeOptions }: Json): Labels {
  return recordOf(recordOf(VolumeOptions)["Labels"]) as Labels;
}

export function withMounts(spec: Json, Mounts: readonly Json[]): Json {
  return withContainer(spec, { Mounts });
}

export function withContainer(spec: Json, fields: Json): Json {
  const ContainerSpec = { ...containerIn(spec), ...fields };
  return { ...spec, TaskTemplate: { ...recordOf(spec["TaskTemplate"]), ContainerSpec } };
}
