/**
 * Every state and event that Engines 20.10 to 29 report for containers, volumes and networks, and what it means for Weft.
 * The names are those of Moby's api/types/events and api/types/container. A user's explicit command wins, as in Docker Swarm.
 */
import type { ContainerEvent, ContainerPhase } from "../engine.ts";

export const CONTAINER_PHASES: Readonly<Record<string, ContainerPhase>> = {
  created: "created",
  running: "running",
  // Backup tools and `docker commit` pause containers. The task stays.
  paused: "running",
  // Only after `docker update --restart`. The container has lost its first process, which ends the task.
  restarting: "running",
  exited: "exited",
  removing: "exited",
  // A removal has failed, and is repeated when the task is removed.
  dead: "exited",
};

type Meaning<Kind> = Kind | { readonly ignored: string };

const READS = { ignored: "it changes nothing in the container" };
const COMMAND = { ignored: "a health check or a user runs a command beside the task's program" };
const AFTER_DIE = { ignored: "`kill` and `die` have reported the task's end before" };
const MOUNT = { ignored: "the container's own events report its start and its end" };
const RECREATED = {
  ignored: "each task and each attached container makes sure that its networks exist",
};
const SWARM_ONLY = { ignored: "only an Engine in swarm mode reports it" };

const CONTAINER_EVENTS: Readonly<Record<string, Meaning<ContainerEvent["kind"]>>> = {
  start: "start",
  kill: "signal",
  oom: "oom",
  die: "die",
  health_status: "health",
  destroy: "remove",
  create: { ignored: "the agent has created the container itself" },
  stop: AFTER_DIE,
  restart: AFTER_DIE,
  prune: { ignored: "each pruned container has its `destroy`" },
  pause: "pause",
  unpause: "unpause",
  checkpoint: { ignored: "the program continues, or `die` reports its end" },
  rename: {
    ignored: "a task knows its container's ID, and attached containers are checked every 10 s",
  },
  update: { ignored: "the user's limits apply until the task is replaced" },
  "extract-to-dir": { ignored: "the user's files stay until the task is replaced" },
  exec_create: COMMAND,
  exec_start: COMMAND,
  exec_detach: COMMAND,
  exec_die: COMMAND,
  "archive-path": READS,
  attach: READS,
  commit: READS,
  copy: READS,
  detach: READS,
  export: READS,
  resize: READS,
  top: READS,
};

const VOLUME_EVENTS: Readonly<Record<string, Meaning<"volume">>> = {
  create: "volume",
  destroy: "volume",
  // A prune may have no event for each volume.
  prune: "volume",
  mount: MOUNT,
  // The container may have put files there, as in a restore from a backup.
  unmount: "volume",
};

const NETWORK_EVENTS: Readonly<Record<string, Meaning<never>>> = {
  create: { ignored: "a task refuses a user's network with the name of the cluster's" },
  connect: {
    ignored: "the keeper reports the cluster's endpoints, and other networks are the user's",
  },
  disconnect: {
    ignored: "the keeper reports the endpoint's end, and the task continues",
  },
  destroy: RECREATED,
  prune: RECREATED,
  remove: SWARM_ONLY,
  update: SWARM_ONLY,
};

export const ENGINE_EVENTS = {
  container: CONTAINER_EVENTS,
  volume: VOLUME_EVENTS,
  network: NETWORK_EVENTS,
} as const;

/** The actions that have an effect, for the Engine's filter. */
export const FOLLOWED_ACTIONS: readonly string[] = Object.values(ENGINE_EVENTS).flatMap((events) =>
  Object.keys(events).filter((action) => typeof events[action] === "string"),
);

/** Undefined for an event without an effect. A detail may follow the action, as in "health_status: healthy". */
export function effectOf<Kind extends string>(
  events: Readonly<Record<string, Meaning<Kind>>>,
  action: string,
): Kind | undefined {
  const meaning = events[action.split(":")[0] ?? ""];
  return typeof meaning === "string" ? meaning : undefined;
}
