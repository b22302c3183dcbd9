/** `POST /weft/stacks/NAME/images`: commits the running release again, with other tags of its images. */
import { text as readText } from "node:stream/consumers";
import { InvalidParameterError } from "../../../../base/errors.ts";
import { plainLine } from "../../../../base/text/plain-text.ts";
import { withImage } from "../../../../manager/control/services/stored-images.ts";
import {
  type NewImage,
  planImageRelease,
  takersOf,
} from "../../../../manager/releases/image-release.ts";
import { loginFor } from "../../../../manager/releases/logins.ts";
import {
  formatImageReference,
  parseImageReference,
} from "../../../../shared/cluster/image-names.ts";
import {
  demanded,
  list,
  optional,
  required,
  struct,
  structOf,
  text,
  texts,
} from "../../../../shared/cluster/objects/schema.ts";
import type { ServiceSpec } from "../../../../shared/cluster/objects.ts";
import { decodeDistribution } from "../../../../shared/docker/engine-objects.ts";
import {
  type Answer,
  type ApiCall,
  attachedValue,
  attachValue,
  param,
  readRequest,
} from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { choiceOfDeploy, imageChoice } from "../../services/image-pins.ts";
import { commit, nowOf } from "./stack-deploys.ts";

/** The header that carries the images to the leader. */
const IMAGES_HEADER = "x-weft-new-images";
const newImages = list(
  structOf<NewImage>("weft.NewImage", {
    service: demanded("service", text),
    image: demanded("image", text),
    choice: optional("choice", imageChoice),
  }),
);
/** The length at which the registry's error is cut. */
const ERROR_LENGTH_MAX = 300;

const imagesRequest = struct("weft.ImagesRequest", {
  images: required("Images", texts, []),
  user: required("User", text, ""),
});

/** Adds the new images to the request. Runs on the manager that the client has called, whose Engine may have the only copy of an image. */
export async function attachNewImages(call: ApiCall): Promise<void> {
  const { images } = await readRequest(call, imagesRequest);
  await call.context.backend.life.settled();
  await call.context.backend.refresh("store");
  const found: NewImage[] = [];
  for (const { spec, image } of takersOf(
    requireManager(call.context).store.view(),
    param(call, "name"),
    images,
  )) {
    const earlier = found.find((each) => isDigestOf(image, each.image));
    found.push({
      service: spec.name,
      ...(earlier ? { image: earlier.image } : await findImage(call, spec, image)),
    });
  }
  attachValue(call, IMAGES_HEADER, newImages, found);
}

export async function postImages(call: ApiCall): Promise<Answer> {
  requireManager(call.context);
  const { user } = await readRequest(call, imagesRequest);
  const images = attachedValue(call, IMAGES_HEADER, newImages);
  return await commit(call, (tx) =>
    planImageRelease(tx, { stack: param(call, "name"), images, user, now: nowOf(call) }),
  );
}

/** Whether `resolved` is the image with a digest. One lookup serves all services, so a moving tag gives them one version. */
function isDigestOf(image: string, resolved: string): boolean {
  return resolved.startsWith(`${formatImageReference(parseImageReference(image))}@`);
}

/** Resolves an image. As in a deploy, the registry's digest counts first, and then this manager's own image. */
async function findImage(
  call: ApiCall,
  stored: ServiceSpec,
  named: string,
): Promise<Omit<NewImage, "service">> {
  const { context, signal } = call;
  const reference = parseImageReference(named);
  const image = formatImageReference(reference);
  if (reference.digest !== undefined) return { image };
  const login = loginFor(requireManager(context).store.view(), stored);
  const headers = login === undefined ? [] : ["X-Registry-Auth", login];
  const answer = await context.engine.open(
    `/distribution/${encodeURIComponent(image)}/json`,
    signal,
    headers,
  );
  const { Descriptor, message } = decodeDistribution(JSON.parse(await readText(answer)));
  if (answer.statusCode === 200) return { image: `${image}@${Descriptor.digest}` };
  const choice = await choiceOfDeploy(call, stored, withImage(stored, image));
  if (typeof choice === "object") return { image, choice };
  throw new InvalidParameterError(
    `cannot find ${image} in its registry, or as an image of this manager: ${plainLine(message, ERROR_LENGTH_MAX)}`,
  );
}
