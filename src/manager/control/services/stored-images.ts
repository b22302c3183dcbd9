/** Decides which image a service has after a write: its pin, its digest or its build. Pure. */
import { defined } from "../../../base/data/defined.ts";
import { areBuildsOfOneService } from "../../../shared/cluster/build-names.ts";
import { isSameImage } from "../../../shared/cluster/image-names.ts";
import {
  isJob,
  isTaskStateAtLeast,
  type PinnedImage,
  type Service,
  type ServiceSpec,
  type Task,
} from "../../../shared/cluster/objects.ts";
import { isTaskDirty } from "../../../shared/cluster/tasks/task-dirty.ts";
import { hasEnded } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { isEndedByPolicy } from "../../orchestrator/slots/restart-policy.ts";
import { type Slot, slotsOf } from "../../orchestrator/slots/slots.ts";
import type { Snapshot } from "../../store/store.ts";

export interface FoundImage {
  readonly image: PinnedImage;
  readonly createdAt: string;
}

/** The choice for a build that the Engine lacks. A deploy's first plan comes before the build, and a dry run builds nothing. */
export const UNBUILT = "unbuilt";

/** The label into which Docker's CLI copies the image's name. */
const IMAGE_LABEL = "com.docker.stack.image";

export type BuildChoice = FoundImage | typeof UNBUILT;

/** The spec with the name of the service's present build, unless the deploy has built another image. */
export function withStoredBuild(
  choice: BuildChoice,
  stored: ServiceSpec,
  spec: ServiceSpec,
): ServiceSpec {
  return isStoredBuild(choice, stored, spec) ? withImage(spec, imageOf(stored)) : spec;
}

export function withImage(spec: ServiceSpec, image: string): ServiceSpec {
  const { taskTemplate } = spec;
  return {
    ...spec,
    labels: IMAGE_LABEL in spec.labels ? { ...spec.labels, [IMAGE_LABEL]: image } : spec.labels,
    taskTemplate: { ...taskTemplate, containerSpec: { ...taskTemplate.containerSpec, image } },
  };
}

export function isStoredBuild(
  choice: BuildChoice,
  stored: ServiceSpec,
  spec: ServiceSpec,
): boolean {
  return (
    areBuildsOfOneService(imageOf(stored), imageOf(spec)) &&
    (choice === UNBUILT || choice.image.content === stored.taskTemplate.pinnedImage?.content)
  );
}

export function imageOf({ taskTemplate }: ServiceSpec): string {
  return taskTemplate.containerSpec.image;
}

/** The choice for a service that keeps its digest. */
export const STORED_DIGEST = "stored digest";

/** The image that a write takes. Undefined leaves it to the spec and to the stored pin. */
export type ImageChoice = BuildChoice | typeof STORED_DIGEST | undefined;

export function losesDigest(stored: ServiceSpec, spec: ServiceSpec): boolean {
  const [name = "", digest] = stored.taskTemplate.containerSpec.image.split("@");
  return digest !== undefined && isSameImage(name, spec.taskTemplate.containerSpec.image);
}

/**
 * The spec with its stored digest. After a failed lookup, the spec keeps what the last successful one has found: the
 * digest and its platforms. It also keeps the name of an unchanged build.
 */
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

export function haveSameImage(one: ServiceSpec, other: ServiceSpec): boolean {
  return isSameImage(one.taskTemplate.containerSpec.image, other.taskTemplate.containerSpec.image);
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
