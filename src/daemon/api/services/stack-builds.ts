/** The images that `weft deploy` has built. Each deploy names its builds anew, and only a changed one changes a service. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { areBuildsOfOneService } from "../../../shared/cluster/build-names.ts";
import { parseImageReference } from "../../../shared/cluster/image-names.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { type FoundImage, foundIn } from "../engine/image-lookups.ts";
import type { ApiCall } from "../request/call.ts";

/** The Engine lacks the build. A deploy's first plan comes before the build, and a dry run builds nothing. */
export const UNBUILT = "unbuilt";
/** Docker's CLI copies the image's name into this label. */
const IMAGE_LABEL = "com.docker.stack.image";

export type BuildChoice = FoundImage | typeof UNBUILT;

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

/** The spec with the name of the service's present build, unless the deploy has built another image. */
export function withStoredBuild(
  choice: BuildChoice,
  stored: ServiceSpec,
  spec: ServiceSpec,
): ServiceSpec {
  if (!isStoredBuild(choice, stored, spec)) return spec;
  const [image, { taskTemplate }] = [imageOf(stored), spec];
  return {
    ...spec,
    labels: IMAGE_LABEL in spec.labels ? { ...spec.labels, [IMAGE_LABEL]: image } : spec.labels,
    taskTemplate: { ...taskTemplate, containerSpec: { ...taskTemplate.containerSpec, image } },
  };
}

/** A release without its build would keep the old code without a word, or start no task. */
export function refuseUnbuilt(choice: unknown, spec: ServiceSpec): void {
  if (choice !== UNBUILT) return;
  throw new InvalidParameterError(
    `the manager lacks the build ${imageOf(spec)}. A prune may have removed it, so deploy again`,
  );
}

function isStoredBuild(choice: BuildChoice, stored: ServiceSpec, spec: ServiceSpec): boolean {
  return (
    areBuildsOfOneService(imageOf(stored), imageOf(spec)) &&
    (choice === UNBUILT || choice.image.content === stored.taskTemplate.pinnedImage?.content)
  );
}

function imageOf({ taskTemplate }: ServiceSpec): string {
  return taskTemplate.containerSpec.image;
}

function pathOf(spec: ServiceSpec): string {
  return `/images/${encodeURIComponent(imageOf(spec))}`;
}
