/**
 * Limits the wait for streams. A stream is any traffic whose end Weft cannot foresee: an HTTP/1 body without a declared
 * length, and every other protocol. It may never end, so a longer wait would only postpone its interruption. Pure.
 */
import type { Task } from "../../../shared/cluster/objects.ts";
import { waitsForStreams } from "../../../shared/cluster/tasks/stop-times.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type { Observation } from "./drain-step.ts";
import type { ConnectionKey } from "./task-requests.ts";

/** Streams delay the stop signal by this time at most, unless a label asks for more. */
export const STREAM_MS_MAX = 10_000;
/** The same when a service is scaled to 0 or removed. A backup may copy its files as soon as the command returns. */
export const ENDED_SERVICE_STREAM_MS_MAX = 3_000;
/** Time for requests that are in progress at the end of a limit. Longer requests are interrupted. */
export const LAST_REQUESTS_MS = 300;

/** All times count from the start of one wait. */
export interface StreamLimit {
  readonly durationMs: number;
  /** The end of the wait for streams. */
  readonly endMs: number;
  /** The end for each connection. It is later for a connection that has had an HTTP/1 request during the wait. */
  readonly ends: ReadonlyMap<ConnectionKey, number>;
}

/** `waitedMs`: the time by which earlier waits have delayed this task's signal. */
export function streamLimitOf(task: Task, mesh: Mesh | undefined, waitedMs: number): StreamLimit {
  const durationMs = streamMsOf(task, mesh);
  return { durationMs, endMs: Math.max(LAST_REQUESTS_MS, durationMs - waitedMs), ends: new Map() };
}

/** Removes the connections whose time is over from an observation. */
export function stepLimit(
  before: StreamLimit,
  { ageMs, connections }: Observation,
): { readonly limit: StreamLimit; readonly connections: Observation["connections"] } {
  const ends = new Map<ConnectionKey, number>();
  const left = new Map(connections);
  for (const [key, state] of connections) {
    let endMs = before.ends.get(key) ?? before.endMs;
    const record = state?.record;
    if (record?.protocol === "http1" && !record.isStreaming) endMs = Number.POSITIVE_INFINITY;
    // A slow request's response may be a stream, whose time begins here. A closing connection has no state.
    else if (state !== undefined) endMs = Math.min(endMs, ageMs + before.durationMs);
    ends.set(key, endMs);
    if (ageMs >= endMs) left.delete(key);
  }
  return { limit: { ...before, ends }, connections: left };
}

function streamMsOf(task: Task, mesh: Mesh | undefined): number {
  if (waitsForStreams(task)) return Number.POSITIVE_INFINITY;
  return endsWithService(task, mesh) ? ENDED_SERVICE_STREAM_MS_MAX : STREAM_MS_MAX;
}

/** Whether the task's slot is removed, and no other task of its service serves or starts. */
function endsWithService({ id, serviceID, desiredState }: Task, mesh: Mesh | undefined): boolean {
  if (desiredState !== "remove") return false;
  return (mesh?.networks ?? [])
    .flatMap(({ services }) => services)
    .filter((service) => service.serviceID === serviceID)
    .flatMap(({ endpoints, published = [] }) => [
      ...endpoints.filter(({ state }) => state !== "draining"),
      ...published,
    ])
    .every(({ taskID }) => taskID === id);
}
