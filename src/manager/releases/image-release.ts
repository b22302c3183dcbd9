/** Makes a release that changes only images, for `weft gate`. Pure except for the transaction. */
import { assert } from "../../base/assert.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { shortList } from "../../base/text/short-list.ts";
import { isBuildName } from "../../shared/cluster/build-names.ts";
import { isImageID, repositoryOf } from "../../shared/cluster/image-names.ts";
import { isJob, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { isImageReference } from "../control/services/image-reference.ts";
import { type ImageChoice, imageOf, withImage } from "../control/services/stored-images.ts";
import { isUndone, type Release, releasesOf } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { runningRelease, servicesOfStack } from "./running-release.ts";
import { planDeploy } from "./stack-plan.ts";
import { decodeDeploy } from "./stack-request.ts";
import type { Plan } from "./stack-writes.ts";

/** One service's new image, as the manager has found it. */
export interface NewImage {
  readonly service: string;
  readonly image: string;
  readonly choice?: ImageChoice;
}

export interface ImageRelease {
  readonly stack: string;
  readonly images: readonly NewImage[];
  readonly user: string;
  readonly now: string;
}

/** Each service of the images' repositories, with its image. Refuses an image that no service would get. */
export function takersOf(
  snapshot: Snapshot,
  stack: string,
  images: readonly string[],
): readonly { readonly spec: ServiceSpec; readonly image: string }[] {
  const specs = baseOf(snapshot, stack).specs.filter((spec) => !isBuildName(imageOf(spec)));
  if (images.length === 0 || new Set(images.map(repositoryOf)).size < images.length)
    throw new InvalidParameterError("expected one or more images, each of another repository");
  return images.flatMap((image) => {
    if (!isImageReference(image) || isImageID(image))
      throw new InvalidParameterError(`${JSON.stringify(image)} is no name of an image`);
    const takers = specs.filter((spec) => repositoryOf(imageOf(spec)) === repositoryOf(image));
    if (takers.length > 0) return takers.map((spec) => ({ spec, image }));
    const own = shortList([...new Set(specs.map((spec) => repositoryOf(imageOf(spec))))].sort());
    throw new InvalidParameterError(
      `no service of ${stack} has an image of ${repositoryOf(image)}. ${own ? `Its repositories are ${own}` : "'weft deploy' has built all its images"}`,
    );
  });
}

export function planImageRelease(
  tx: Transaction,
  { stack, images, user, now }: ImageRelease,
): Plan {
  const { release, specs } = baseOf(tx, stack);
  const byService = new Map(images.map((each) => [each.service, each]));
  for (const { service, image } of images) {
    const spec = specs.find(({ name }) => name === service);
    if (spec === undefined || repositoryOf(imageOf(spec)) !== repositoryOf(image))
      throw new InvalidParameterError(`another command has just changed ${service}: try again`);
  }
  // The next deploy must still have the last one's files with variables.
  const { envFiles = [] } = releasesOf(tx, stack).findLast((it) => it.repeats === undefined) ?? {};
  const origin = { Files: [...release.files], EnvFiles: [...envFiles], User: user };
  return planDeploy(tx, {
    ...decodeDeploy(stack, { ...origin, IsNamed: true }),
    specs: specs.map((spec) => {
      const { image } = byService.get(spec.name) ?? {};
      return image === undefined ? spec : withImage(withoutPin(spec), image);
    }),
    choices: release.choices,
    images: new Map(images.map(({ service, choice }) => [service, choice])),
    addNetwork: () => assert(false, "a release of images has no networks"),
    now,
  });
}

/**
 * The release to commit again, with its services as they are. So the new one keeps a hold, a number of replicas and a
 * database's version. An undo can leave a job at the version that has failed, so jobs come from the release.
 */
function baseOf(
  snapshot: Snapshot,
  stack: string,
): { readonly release: Release; readonly specs: readonly ServiceSpec[] } {
  const release =
    runningRelease(snapshot, stack) ??
    releasesOf(snapshot, stack).findLast((each) => !isUndone(each));
  if (release === undefined)
    throw new InvalidParameterError(`${stack} has no release: deploy it once with 'weft deploy'`);
  const services = servicesOfStack(snapshot, stack);
  const specs = release.specs.flatMap((spec) => {
    const present = services.get(spec.name)?.spec;
    if (present === undefined) return [];
    return isJob(spec) && release !== releasesOf(snapshot, stack).at(-1) ? spec : present;
  });
  return { release, specs };
}

function withoutPin({
  taskTemplate: { pinnedImage: _pin, ...taskTemplate },
  ...spec
}: ServiceSpec): ServiceSpec {
  return { ...spec, taskTemplate };
}
