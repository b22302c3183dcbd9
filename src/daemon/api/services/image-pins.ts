/**
 * Pins a service to an image of the manager on which the user typed the command (docs/internals/decisions/0025).
 *
 * `service update --image app` and `service scale` send the same image. But the CLI looks an image up in its registry
 * when the user has named it. So a write takes the local image after such a lookup. `pinWithoutLookup` has the exceptions.
 */

import * as v from "valibot";
import { defined } from "../../../base/data/defined.ts";
import { isEndedByPolicy } from "../../../manager/orchestrator/slots/restart-policy.ts";
import { type Slot, slotsOf } from "../../../manager/orchestrator/slots/slots.ts";
import { findService } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { isBuildName } from "../../../shared/cluster/build-names.ts";
import { isSameImage } from "../../../shared/cluster/image-names.ts";
import {
  isJob,
  isTaskStateAtLeast,
  type PinnedImage,
  type Service,
  type ServiceSpec,
  serviceSpec,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import { isFromRegistry } from "../../../shared/protocol/image-identity.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import { type FoundImage, foundIn, type Lookup, lookupWith } from "../engine/image-lookups.ts";
import { type ApiCall, readRequest } from "../request/call.ts";
import { type BuildChoice, findBuild, UNBUILT, withStoredBuild } from "./stack-builds.ts";

/** The header that carries the image to the leader. */
const IMAGE_HEADER = "x-weft-image";
/** Its value if the service keeps its digest. */
const STORED_DIGEST = "stored digest";
const FIRST_CLI_WITHOUT_LOOKUP = 29;

export const imagePin = v.object({
  id: v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/)),
  content: v.pipe(v.string(), v.length(64)),
  architecture: v.string(),
  isSpare: v.exactOptional(v.literal(true)),
});
const foundImage = v.object({ image: imagePin, createdAt: v.string() });

export const imageChoice = v.union([foundImage, v.literal(STORED_DIGEST), v.literal(UNBUILT)]);

/** The image that a write takes. Undefined leaves it to the spec and to the stored pin. */
export type ImageChoice = BuildChoice | typeof STORED_DIGEST | undefined;

/** Adds this manager's image to a client's request. The handler refuses an invalid request. */
export async function attachImage(call: ApiCall): Promise<void> {
  const found = await imageFor(call).catch(() => undefined);
  if (found === undefined) delete call.request.headers[IMAGE_HEADER];
  else call.request.headers[IMAGE_HEADER] = JSON.stringify(found);
}

async function imageFor(call: ApiCall): Promise<ImageChoice> {
  const { backend, engine, lookups } = call.context;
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
  const path = `/images/${encodeURIComponent(imageByName(name))}/json`;
  const answer = await engine.askIfRunning("GET", path, call.signal);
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
  const { context, signal } = call;
  const [name = "", digest] = spec.taskTemplate.containerSpec.image.split("@");
  // No write follows the CLI's lookups, with and without a login. They must not count for somebody's `docker service scale`.
  context.lookups.drop(name);
  if (digest !== undefined) return undefined;
  if (isBuildName(name)) return await findBuild(call, stored, spec);
  const path = `/images/${encodeURIComponent(imageByName(name))}/json`;
  const here = await context.engine.askIfRunning("GET", path, signal);
  return choiceAfter(lookupWith(here, true), stored, spec);
}

/** `cli` is the major version of Docker's CLI, and NaN for other clients. */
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

function losesDigest(stored: ServiceSpec, spec: ServiceSpec): boolean {
  const [name = "", digest] = stored.taskTemplate.containerSpec.image.split("@");
  return digest !== undefined && isSameImage(name, spec.taskTemplate.containerSpec.image);
}

/** Whether the nodes have pulled this tag for the service, and so may run a newer version than this manager has. */
function pullsTag(stored: ServiceSpec, spec: ServiceSpec): boolean {
  return stored.taskTemplate.pinnedImage === undefined && haveSameImage(stored, spec);
}

/** After a failed lookup, the spec keeps what the last successful one has found: the digest and its platforms. It also keeps the name of an unchanged build. */
export function withStoredDigest(
  choice: ImageChoice,
  stored: ServiceSpec,
  spec: ServiceSpec,
): { readonly spec: ServiceSpec; readonly warnings: readonly string[] } {
  if (choice !== undefined && choice !== STORED_DIGEST)
    return { spec: withStoredBuild(choice, stored, spec), warnings: [] };
  if (choice === undefined || !losesDigest(stored, spec)) return { spec, warnings: [] };
  const { image } = stored.taskTemplate.containerSpec;
  const platforms = stored.taskTemplate.placement?.platforms;
  const taskTemplate = {
    ...spec.taskTemplate,
    containerSpec: { ...spec.taskTemplate.containerSpec, image },
    ...defined({ placement: platforms && { ...spec.taskTemplate.placement, platforms } }),
  };
  const warning = `${spec.name} keeps its image ${image}, because the registry gave no digest. For a newer version, deploy again when the registry answers, with --with-registry-auth if it is private`;
  return { spec: { ...spec, taskTemplate }, warnings: [warning] };
}

function haveSameImage(one: ServiceSpec, other: ServiceSpec): boolean {
  return isSameImage(one.taskTemplate.containerSpec.image, other.taskTemplate.containerSpec.image);
}

/** The image that `attachImage` has added, here or on another manager. */
export function attachedImage({ request }: ApiCall): FoundImage | undefined {
  const header = request.headers[IMAGE_HEADER];
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), foundImage), header);
  return parsed.success ? parsed.output : undefined;
}

export function attachedChoice(call: ApiCall): ImageChoice {
  const keepsDigest = call.request.headers[IMAGE_HEADER] === JSON.stringify(STORED_DIGEST);
  return keepsDigest ? STORED_DIGEST : attachedImage(call);
}

export function withPin(spec: ServiceSpec, pinnedImage: PinnedImage | undefined): ServiceSpec {
  if (pinnedImage === undefined) return spec;
  return { ...spec, taskTemplate: { ...spec.taskTemplate, pinnedImage } };
}

/** The pin after an update to `spec`. The old one stays while the image's name or content does. */
export function pinAfter(
  snapshot: Snapshot,
  service: Service,
  spec: ServiceSpec,
  found: FoundImage | undefined,
): PinnedImage | undefined {
  const { pinnedImage } = service.spec.taskTemplate;
  if (!haveSameImage(service.spec, spec)) return found?.image;
  if (found === undefined || found.image.content === pinnedImage?.content) return pinnedImage;
  const isUnchanged = pinnedImage === undefined && keepsTasks(snapshot, service, spec, found);
  return isUnchanged ? undefined : found.image;
}

/**
 * Whether the service has tasks that match the spec and are newer than the image. A service from Docker Swarm or an
 * earlier version has no pin. Its first pin would restart these tasks, or repeat their finished work, for nothing.
 */
function keepsTasks(
  snapshot: Snapshot,
  service: Service,
  spec: ServiceSpec,
  { createdAt }: FoundImage,
): boolean {
  const updated = { ...service, spec, specVersion: { index: -1 } };
  const latest = slotsOf(snapshot.tasksOfService(service.id))
    .filter((slot) => isPresent(snapshot, service, slot))
    .flatMap(({ tasks }) => tasks.findLast(hasTriedImage) ?? [])
    .filter((task) => !isTaskDirty(updated, task, snapshot.get("node", task.nodeID ?? "")));
  // A node that has rejected a task may lack the image, and gets it only through a pin.
  const isKept = (task: Task) =>
    task.status.state !== "rejected" && Date.parse(task.createdAt) > Date.parse(createdAt);
  return latest.length > 0 && latest.every(isKept);
}

/** Whether an update would replace the slot's task. A job's finished tasks run again in any case. */
function isPresent(snapshot: Snapshot, service: Service, slot: Slot): boolean {
  if (isJob(service.spec)) return slot.wanted.some((task) => !hasEnded(task));
  if (slot.wanted.length > 0) return true;
  const { slotOrNode } = slot;
  const isGone = "nodeID" in slotOrNode && snapshot.get("node", slotOrNode.nodeID) === undefined;
  return !isGone && isEndedByPolicy(slot, service);
}

function hasTriedImage({ status }: Task): boolean {
  return isTaskStateAtLeast(status.state, "starting");
}
