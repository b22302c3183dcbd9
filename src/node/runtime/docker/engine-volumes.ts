/** The Engine's named volumes on the host's own disks. */

import { NotFoundError } from "../../../base/errors.ts";
import { isShared } from "../../../shared/cluster/tasks/failover.ts";
import { decoder, labels, list, object, text } from "../../../shared/docker/fields.ts";
import type { RuntimeVolume } from "../runtime.ts";
import type { EngineClient } from "./engine-client.ts";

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

const decodeVolume = decoder(object({ Driver: text, Options: labels, Labels: labels }));

export async function inspectVolume(
  client: EngineClient,
  name: string,
): Promise<RuntimeVolume | undefined> {
  try {
    const { Driver, Options, Labels } = decodeVolume(
      await client.call("GET", `/volumes/${encodeURIComponent(name)}`),
    );
    return { driver: Driver, options: Options, labels: Labels };
  } catch (error) {
    if (error instanceof NotFoundError) return undefined;
    throw error;
  }
}
