/**
 * `/weft/images/pull`: this manager pulls an image whose settings a deploy has to read. It pulls as for a task, so it
 * survives an expired login, and removes the image with its last release.
 */
import { InvalidParameterError } from "../../../../base/errors.ts";
import { isImageReference } from "../../../../manager/control/services/image-reference.ts";
import { required, struct, text } from "../../../../shared/cluster/objects/schema.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

const pullRequest = struct("weft.PullRequest", {
  image: required("Image", text, ""),
  /** The login, as in the header X-Registry-Auth. */
  login: required("Login", text, ""),
});

export async function postImagePull(call: ApiCall): Promise<Answer> {
  requireManager(call.context);
  const { image, login } = await readRequest(call, pullRequest);
  if (!isImageReference(image))
    throw new InvalidParameterError(`${JSON.stringify(image)} is no name of an image`);
  if (!/^[\w+/=-]*$/.test(login)) throw new InvalidParameterError("Login has to be in base64");
  await call.context.backend.member()?.pullImage(image, login || undefined, call.signal);
  return { status: 200, body: {} };
}
