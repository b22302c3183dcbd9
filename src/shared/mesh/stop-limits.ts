/** The limits of a task's stop that managers, agents and proxies have to agree on. */
import { DEFAULT_STOP_GRACE_MS } from "../cluster/services/service-defaults.ts";

/**
 * A task stops after this even without all confirmations, so that no node can block an operation. The time is for living
 * nodes on busy hosts, where an earlier stop would cost requests. Unreachable nodes are not waited for.
 */
export const CONFIRMATION_MS_MAX = 15_000;

/** The time that a successor has to start and serve. */
const SUCCESSOR_MS = 5_000;

/**
 * New connections wait this long for the next task. Later it may never serve, and clients that wait cannot try
 * elsewhere. A program that ignores its stop signal is killed after the grace period, and only then the next task starts.
 */
export const AWAITED_MS_MAX = DEFAULT_STOP_GRACE_MS + SUCCESSOR_MS;

/**
 * A service's last task waits this long for nodes without a session. Its clients wait meanwhile, so the task must still
 * have 2 s to stop, and its successor the time to start.
 */
export const LAST_TASK_MS_MAX = AWAITED_MS_MAX - SUCCESSOR_MS - 2_000;

/**
 * Time for clients that connected to a service's last task during its renewal. Clients that connect later wait until the
 * task has stopped, and are refused then. Without this limit, one connection could keep them waiting for ever.
 */
export const LATE_CLIENTS_MS_MAX = 5_000;

/** The same for a task with a route. Later requests wait in the proxies, so those in progress can have more time. */
export const LATE_REQUESTS_MS_MAX = 30_000;

/** Requests for a route wait this long for the next task, because the last one may finish long requests first. */
export const ROUTE_AWAITED_MS_MAX = LATE_REQUESTS_MS_MAX + AWAITED_MS_MAX;

/** New connections wait this long after a task has ended with its Engine, which first stops all others and then starts. */
export const INTERRUPTED_MS_MAX = 30_000;
