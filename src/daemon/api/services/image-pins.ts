/**
 * Pins a service to an image of the manager on which the user typed the command (docs/internals/decisions/0025).
 *
 * `service update --image app` and `service scale` send the same image. But the CLI looks an image up in its registry
 * when the user has named it. So a write takes the local image after such a lookup. `pinWithoutLookup` has the exceptions.
 */

import {
  type FoundImage,
  haveSameImage,
  type ImageChoice,
  losesDigest,
  STORED_DIGEST,
  UNBUILT,
  withPin,
} from "../../../manager/control/services/stored-images.ts";
import { findService } from "../../../manager/store/queries/finders.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import {
  type Codec,
  checked,
  demanded,
  flag,
  struct,
  structOf,
  text,
  unlessEmpty,
} from "../../../shared/cluster/objects/schema.ts";
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import { type Service, type ServiceSpec, serviceSpec } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { isFromRegistry } from "../../../shared/protocol/image-identity.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import { foundIn, type Lookup, lookupWith } from "../engine/image-lookups.ts";
import { inspectImage } from "../engine/inspected-images.ts";
import { type ApiCall, readRequest } from "../request/call.ts";
import { decodeText } from "../wire/parse-json.ts";
import { findBuild } from "./stack-builds.ts";

/** The header that carries the image to the leader. */
const IMAGE_HEADER = "x-weft-image";
const FIRST_CLI_WITHOUT_LOOKUP = 29;

export const imagePin = structOf<PinnedImage>("weft.ImagePin", {
  id: demanded(
    "id",
    checked(text, (id) => /^sha256:[0-9a-f]{64}$/.test(id), "it is no image's ID"),
  ),
  content: demanded(
    "content",
    checked(text, ({ length }) => length === 64, "it is no digest"),
  ),
  architecture: demanded("architecture", text),
  isSpare: unlessEmpty("isSpare", flag as Codec<true>),
});
const foundImage = struct("weft.FoundImage", {
  image: demanded("image", imagePin),
  createdAt: demanded("createdAt", text),
});

/** A choice in a header for the leader. */
export const imageChoice: Codec<NonNullable<ImageChoice>> = {
  goType: "weft.ImageChoice",
  encode: (choice) => choice,
  decode: (value, at) =>
    value === STORED_DIGEST || value === UNBUILT ? value : foundImage.decode(value, at),
};

/** Adds this manager's image to a client's request. The handler refuses an invalid request. */
export async function attachImage(call: ApiCall): Promise<void> {
  const found = await imageFor(call).catch(() => undefined);
  if (found === undefined) delete call.request.headers[IMAGE_HEADER];
  else call.request.headers[IMAGE_HEADER] = JSON.stringify(found);
}

async function imageFor(call: ApiCall): Promise<ImageChoice> {
  const { backend, lookups } = call.context;
  const spec = await readRequest(call, serviceSpec);
  const [name = "", digest] = spec.taskTemplate.containerSpec.image.split("@");
  const lookup = lookups.take(name);
  if (digest !== undefined) return undefined;
  const [snapshot, reference] = [backend.manager()?.store.view(), call.params["id"]];
  if (snapshot === undefined) return lookup?.found;
  const stored = reference === undefined ? undefined : findService(snapshot, reference);
  if (lookup !== undefined) return choiceAfter(lookup, stored?.spec, spec);
  if (stored !== undefined && losesDigest(stored.spec, spec)) {
    const hasFailed = clientOf(call).omitsLookup && (await isLookupRefused(call, name, stored));
    return hasFailed ? STORED_DIGEST : undefined;
  }
  const kind = pinWithoutLookup(call, stored?.spec, spec);
  if (kind === undefined) return undefined;
  const answer = await inspectImage(call, name);
  if (answer.status !== 200) return undefined;
  const local = foundIn(answer);
  if (kind === "pin") return local;
  // Other nodes can get such an image where this one got it.
  if (isFromRegistry(decodeImage(jsonOf(answer)))) return undefined;
  return { ...local, image: { ...local.image, isSpare: true } };
}

function choiceAfter(
  lookup: Lookup,
  stored: ServiceSpec | undefined,
  spec: ServiceSpec,
): ImageChoice {
  if (stored === undefined) return lookup.found;
  // This manager's tag may be older than the version that runs.
  if (losesDigest(stored, spec)) return lookup.hasFailed ? STORED_DIGEST : undefined;
  return lookup.isPulled && pullsTag(stored, spec) ? undefined : lookup.found;
}

/** The choice that `docker stack deploy` would get now. It looks each image up, so a spec without a digest shows a failure. */
export async function choiceOfDeploy(
  call: ApiCall,
  stored: ServiceSpec | undefined,
  spec: ServiceSpec,
): Promise<ImageChoice> {
  const [name = "", digest] = spec.taskTemplate.containerSpec.image.split("@");
  // No write follows the CLI's lookups, with and without a login. They must not count for somebody's `docker service scale`.
  call.context.lookups.drop(name);
  if (digest !== undefined) return undefined;
  if (isBuildName(name)) return await findBuild(call, stored, spec);
  return choiceAfter(lookupWith(await inspectImage(call, name), true), stored, spec);
}

/** The client's program. `cli` is the major version of Docker's CLI, and NaN for other clients. */
function clientOf(call: ApiCall): {
  readonly cli: number;
  readonly isUpdate: boolean;
  readonly omitsLookup: boolean;
} {
  const cli = Number(/^Docker-Client\/(\d+)/.exec(call.request.headers["user-agent"] ?? "")?.[1]);
  // `service update` sends this parameter. `service scale` and `stack deploy` do not.
  const isUpdate = call.query.has("registryAuthFrom");
  // This CLI makes no lookup for `service update --image` (docker/cli#7302).
  const omitsLookup = isUpdate && cli >= FIRST_CLI_WITHOUT_LOOKUP;
  return { cli, isUpdate, omitsLookup };
}

/** Makes the lookup that the CLI has omitted, with the login that the nodes would use for their pulls. */
async function isLookupRefused(
  { context, request, signal }: ApiCall,
  image: string,
  service: Service,
): Promise<boolean> {
  const login = request.headers["x-registry-auth"] || service.registryAuth;
  const headers = typeof login === "string" ? ["X-Registry-Auth", login] : [];
  const path = `/distribution/${encodeURIComponent(image)}/json`;
  const answer = await context.engine.open(path, signal, headers);
  answer.destroy();
  return answer.statusCode !== 200;
}

/** Whether a write without a lookup takes the tag's present image, and how. `stored` is undefined for a new service. */
function pinWithoutLookup(
  call: ApiCall,
  stored: ServiceSpec | undefined,
  spec: ServiceSpec,
): "pin" | "spare" | undefined {
  const { cli, isUpdate, omitsLookup } = clientOf(call);
  const { pinnedImage, forceUpdate } = stored?.taskTemplate ?? {};
  // Another spelling shows that the user has named the image too.
  if (stored?.taskTemplate.containerSpec.image !== spec.taskTemplate.containerSpec.image) {
    if (omitsLookup) return "pin";
    return cli > 0 ? "spare" : undefined;
  }
  const isDeploy =
    cli > 0 && !isUpdate && stackOf(spec) !== undefined && sameValue(stored.mode, spec.mode);
  if (pinnedImage === undefined) return isDeploy ? "spare" : undefined;
  // As in Docker Swarm, --force takes the present image. An update that changes nothing else has named the image.
  const isNamed =
    forceUpdate !== spec.taskTemplate.forceUpdate ||
    (omitsLookup && sameValue(stored, withPin(spec, pinnedImage)));
  if (pinnedImage.isSpare) return isNamed || isDeploy ? "spare" : undefined;
  return isNamed ? "pin" : undefined;
}

/** Whether the nodes have pulled this tag for the service, and so may run a newer version than this manager has. */
function pullsTag(stored: ServiceSpec, spec: ServiceSpec): boolean {
  return stored.taskTemplate.pinnedImage === undefined && haveSameImage(stored, spec);
}

/** The image that `attachImage` has added, here or on another manager. */
export function attachedImage(call: ApiCall): FoundImage | undefined {
  const choice = attachedChoice(call);
  return typeof choice === "object" ? choice : undefined;
}

export function attachedChoice({ request }: ApiCall): ImageChoice {
  const header = request.headers[IMAGE_HEADER];
  return header === undefined ? undefined : decodeText(imageChoice, String(header));
}
