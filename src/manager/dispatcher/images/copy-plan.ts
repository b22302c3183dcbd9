/** Which images the cluster keeps, and which node gets a second copy. Pure. */
import { architectureOf } from "../../../shared/cluster/architecture.ts";
import type { Node, PinnedImage } from "../../../shared/cluster/objects.ts";
import { isWanted } from "../../../shared/cluster/task-lifecycle.ts";
import type { Snapshot } from "../../store/store.ts";

/** The pinned images of all services, by ID: for their specs, for a rollback, and for the tasks of unfinished updates. */
export function pinnedImages(snapshot: Snapshot): ReadonlyMap<string, PinnedImage> {
  const images = snapshot.list("service").flatMap(({ id, spec, previousSpec }) => {
    // A damaged service or task may lack its spec.
    const pinned = [spec, previousSpec].flatMap((each) => each?.taskTemplate?.pinnedImage ?? []);
    if (pinned.length === 0) return [];
    const tasks = snapshot.tasksOfService(id).filter(isWanted);
    return [...pinned, ...tasks.flatMap((task) => task.spec?.pinnedImage ?? [])];
  });
  return new Map(images.map((image) => [image.id, image]));
}

export function hasTaskWith(snapshot: Snapshot, nodeID: string, imageID: string): boolean {
  const tasks = snapshot.tasksOfNode(nodeID);
  return tasks.some((task) => task.spec?.pinnedImage?.id === imageID && isWanted(task));
}

/**
 * The nodes that can take a copy, the best first. A node with such a task gets the image anyway. Managers come next,
 * because they may read every image.
 */
export function candidatesFor(
  snapshot: Snapshot,
  image: PinnedImage,
  nodeIDs: readonly string[],
): readonly string[] {
  const rankOf = ({ id, spec }: Node) => {
    if (hasTaskWith(snapshot, id, image.id)) return 0;
    if (spec.role === "manager") return 1;
    return spec.availability === "active" ? 2 : 3;
  };
  return nodeIDs
    .flatMap((id) => snapshot.get("node", id) ?? [])
    .filter(
      ({ description }) =>
        architectureOf(description?.platform.architecture ?? "") === image.architecture,
    )
    .map((node) => ({ id: node.id, rank: rankOf(node) }))
    .sort((a, b) => a.rank - b.rank || a.id.localeCompare(b.id))
    .map(({ id }) => id);
}
