/** The labels by which Weft recognizes its own objects on a Docker Engine. */

/** Label of every task's container, with the task's ID. Weft never touches containers without it. */
export const TASK_LABEL = "weft.task.id";

/** Label of the networks that Weft has created. Users' own networks lack it. */
export const NETWORK_LABEL = "weft.network";

/** Label with the ID of a user's overlay network. */
export const NETWORK_ID_LABEL = "weft.network.id";
