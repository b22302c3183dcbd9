/** The labels by which Weft recognizes its own objects on a Docker Engine. */

/** Label of every task's container, with the task's ID. Users' containers may have it too: see `hasTaskName`. */
export const TASK_LABEL = "weft.task.id";

/** Docker's label with the name under which a task's container was created. */
export const TASK_NAME_LABEL = "com.docker.swarm.task.name";

/** Label of the networks that Weft has created. Users' own networks lack it. */
export const NETWORK_LABEL = "weft.network";

/** Label with the ID of a user's overlay network. */
export const NETWORK_ID_LABEL = "weft.network.id";

/**
 * Whether a container has the name of the task in its labels. The labels alone prove nothing, because `docker commit`
 * passes them on to a user's own containers. A renamed container is known only by the ID in its task's status.
 */
export function hasTaskName(
  names: readonly string[],
  labels: Readonly<Record<string, string | undefined>>,
): boolean {
  const name = labels[TASK_NAME_LABEL];
  return name !== undefined && names.includes(`/${name}`);
}
