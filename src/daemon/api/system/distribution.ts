/**
 * `/distribution/IMAGE/json`: the registry's description of an image. Docker's CLI reads the digest here before it
 * creates a service, and continues without one after an error.
 */
import { UnavailableError } from "../../../base/errors.ts";
import { type Answer, type ApiCall, param, passOn } from "../request/call.ts";

/**
 * The time limit when the image exists locally. Without a reachable registry or DNS, the Engine would need 20
 * seconds, and so would every `service create`.
 */
const REGISTRY_ANSWER_MS_MAX = 3_000;

export async function inspectDistribution(call: ApiCall): Promise<Answer> {
  const { engine } = call.context;
  const here = await engine.get(call.url.replace("/distribution/", "/images/"), call.signal);
  if (here.status === 200) call.context.lookups.note(param(call, "image"), here);
  const error = new UnavailableError("the image's registry does not answer");
  const late = here.status === 200 ? { afterMs: REGISTRY_ANSWER_MS_MAX, error } : undefined;
  return await passOn(call, { late });
}
