/** The images that `weft deploy` has built. Each deploy names its builds anew, and only a changed one changes a service. */

import { InvalidParameterError } from "../../../base/errors.ts";
import {
  type BuildChoice,
  imageOf,
  isStoredBuild,
  UNBUILT,
} from "../../../manager/control/services/stored-images.ts";
import { parseImageReference } from "../../../shared/cluster/image-names.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { foundIn } from "../engine/image-lookups.ts";
import type { ApiCall } from "../request/call.ts";

/** The build that the spec names, in this manager's Engine. */
export async function findBuild(
  { context: { engine }, signal }: ApiCall,
  stored: ServiceSpec | undefined,
  spec: ServiceSpec,
): Promise<BuildChoice> {
  const here = await engine.askIfRunning("GET", `${pathOf(spec)}/json`, signal);
  if (here.status !== 200) return UNBUILT;
  const found = foundIn(here);
  if (stored === undefined || !isStoredBuild(found, stored, spec)) return found;
  // The deploy removes the new name of an unchanged build. After a prune, the image would go with it.
  if ((await engine.ask("GET", `${pathOf(stored)}/json`, signal)).status === 404) {
    const { name: repo, tag = "" } = parseImageReference(imageOf(stored));
    const query = new URLSearchParams({ repo, tag }).toString();
    await engine.ask("POST", `${pathOf(spec)}/tag?${query}`, signal);
  }
  return found;
}

/**
 * Refuses a service whose build the Engine lacks. A release without its build would keep the old code without a word, or
 * start no task.
 */
export function refuseUnbuilt(choice: unknown, spec: ServiceSpec): void {
  if (choice !== UNBUILT) return;
  throw new InvalidParameterError(
    `the manager lacks the build ${imageOf(spec)}. A prune may have removed it, so deploy again`,
  );
}

function pathOf(spec: ServiceSpec): string {
  return `/images/${encodeURIComponent(imageOf(spec))}`;
}
