/** The Engine's named volumes on the host's own disks. */
import { isShared } from "../../../shared/cluster/tasks/failover.ts";
import { decoder, labels, list, object, text } from "../../../shared/docker/fields.ts";

const decodeVolumes = decoder(
  object({ Volumes: list(object({ Name: text, Driver: text, Options: labels })) }),
);

/** Engines before 23.0 mark an anonymous volume only by its name. */
export function isAnonymous(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

/** The sorted names in the answer to `GET /volumes`. */
export function localVolumesOf(answer: unknown): readonly string[] {
  return decodeVolumes(answer)
    .Volumes.filter(
      ({ Driver: name, Options: options }) =>
        !isShared({ volumeOptions: { driverConfig: { name, options } } }),
    )
    .map(({ Name }) => Name)
    .filter((name) => !isAnonymous(name))
    .sort();
}
