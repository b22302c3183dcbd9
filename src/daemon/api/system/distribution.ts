/**
 * `/distribution/IMAGE/json`: the registry's description of an image. Docker's CLI reads the digest here before it
 * creates a service, and continues without one after an error.
 */
import { NotFoundError } from "../../../base/errors.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import { lookupWith } from "../engine/image-lookups.ts";
import { type Answer, type ApiCall, param, passOn } from "../request/call.ts";

/** The registry has as long as the Engine waits. After an earlier error, a deploy would keep its old image. */
export async function inspectDistribution(call: ApiCall): Promise<Answer> {
  const { engine, lookups } = call.context;
  const local = call.url.replace(
    /\/distribution\/(.*)(?=\/json)/,
    (_, image: string) => `/images/${imageByName(image)}`,
  );
  const here = await engine.get(local, call.signal);
  const image = param(call, "image");
  if (isBuildName(image)) {
    lookups.note(image, lookupWith(here, true));
    throw new NotFoundError(`${image} is a build of 'weft deploy', which no registry has`);
  }
  await passOn(call);
  lookups.note(image, lookupWith(here, call.response.statusCode !== 200));
  return undefined;
}
