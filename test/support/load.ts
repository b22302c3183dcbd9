/** Load on new and on kept connections during an operation on the mesh. */
import assert from "node:assert/strict";
import { type Load, type LoadCounts, startLoad } from "../../src/lab/load.ts";
import { PATIENCE } from "../../src/lab/patience.ts";
import type { Place } from "../../src/lab/place.ts";
import { AWAITED_MS_MAX } from "../../src/shared/mesh/stop-limits.ts";

/** Requests of each load before the operation, so that each of its connections was used. */
const BEFORE = 15;
/** The load continues for this time, because harm may show later. */
const AFTERWARDS_MS = 1_250;
const CONNECTIONS = 3;
/** A waiting client repeats its SYN only every few seconds, and the machine may be busy. */
const MARGIN_MS = 5_000;
/** The architecture promises no longer wait than that for a service's next task. */
const WAIT_MS_MAX = (AWAITED_MS_MAX + MARGIN_MS) * PATIENCE;
/** Clients wait beyond the limit, so that a failure shows the length of the stall. */
const TIMEOUT_FACTOR = 3;

/**
 * Runs `action` while requests flow from these places to these URLs. No request may fail or take longer than `waitMsMax`,
 * and no kept connection may break. Returns the counts. `pauseMs` is the pause of each connection between two requests.
 * Requests cost the tasks and the Engines' logs more than the load itself.
 */
export async function unharmed(
  places: readonly Place[],
  urls: readonly string[],
  action: (loads: readonly Load[]) => Promise<void>,
  { pauseMs = 25, keepsConnections = true, waitMsMax = WAIT_MS_MAX } = {},
): Promise<LoadCounts[]> {
  await using loads = new AsyncDisposableStack();
  const start = async (place: Place, keepAlive: boolean): Promise<Load> =>
    loads.use(
      await startLoad(place, {
        urls,
        keepAlive,
        connections: CONNECTIONS,
        pauseMs,
        timeoutMs: waitMsMax * TIMEOUT_FACTOR,
      }),
    );
  const running = await Promise.all(
    places.flatMap((place) => [
      start(place, false),
      ...(keepsConnections ? [start(place, true)] : []),
    ]),
  );
  const flow = (requests: number) => Promise.all(running.map((load) => load.more(requests)));
  await flow(BEFORE);
  await action(running);
  await flow((CONNECTIONS * AFTERWARDS_MS) / pauseMs);
  const counts = await Promise.all(running.map((load) => load.stop()));
  for (const { failed, retried, errors, slowestMs } of counts) {
    assert.deepEqual({ failed, retried, errors }, { failed: 0, retried: 0, errors: {} });
    assertNoStall(slowestMs, waitMsMax);
  }
  return counts;
}

/** A request that stalls is as good as lost, although a patient client gets its answer. */
export function assertNoStall(slowestMs: number, waitMsMax = WAIT_MS_MAX): void {
  assert.ok(slowestMs <= waitMsMax, `a request waited ${slowestMs} ms, above ${waitMsMax} ms`);
}
