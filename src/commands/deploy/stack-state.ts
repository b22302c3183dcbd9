/** A stack's present services, and the volumes of the cluster's nodes. */
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import type { VolumesAnswer } from "../../daemon/api/weft/volumes/volumes-answer.ts";
import type { KnownVolume } from "../compose/project-places.ts";
import { mountsIn, volumeLabelsOf } from "./written-services.ts";

export interface StackState extends VolumesAnswer {
  /** The specs that the stack's services have. */
  readonly stored: readonly Json[];
}

/** Reads the stack's state. `ask` makes a GET request to the manager. */
export async function readStackState(
  stack: string,
  ask: (path: string) => Promise<unknown>,
): Promise<StackState> {
  const filters = JSON.stringify({ label: [`com.docker.stack.namespace=${stack}`] });
  const [services, volumes] = await Promise.all([
    ask(`/services?filters=${encodeURIComponent(filters)}`),
    ask("/weft/volumes") as Promise<VolumesAnswer>,
  ]);
  return {
    ...volumes,
    stored: listOf(services).map((service) => recordOf(recordOf(service)["Spec"])),
  };
}

export function knownVolumesOf({ stored, Volumes }: StackState): ReadonlyMap<string, KnownVolume> {
  const hasFiles = (name: string) =>
    Volumes.some(
      ({ Name, HasFiles, IsMissing }) =>
        Name === name && (HasFiles !== false || IsMissing === true),
    );
  const mounted = stored.flatMap(mountsIn).map((mount) => {
    const name = stringOf(mount["Source"]) ?? "";
    return [name, { hasFiles: hasFiles(name), labels: volumeLabelsOf(mount) }] as const;
  });
  return new Map<string, KnownVolume>([
    ...Volumes.map(({ Name }) => [Name, { hasFiles: hasFiles(Name) }] as const),
    ...mounted,
  ]);
}
