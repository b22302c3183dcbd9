/** Load on new and on kept connections during an operation on the mesh. */
import assert from "node:assert/strict";
import { type Load, type LoadCounts, startLoad } from "../../src/lab/load.ts";
import type { Place } from "../../src/lab/place.ts";

/** Requests of each load before the operation, so that each of its connections was used. */
const BEFORE = 15;
/** The load continues for this time, because harm may show later. */
const AFTERWARDS_MS = 1_250;
const CONNECTIONS = 3;
/**
 * A delay is not a failure here: while firewalld reloads, it drops new connections for seconds on a busy
 * machine.
 */
const PATIENCE_MS = 60_000;

/**
 * Runs `action` while requests flow from these places to these URLs. No request may fail, and no kept connection
 * may break. Returns the counts. `pauseMs` is the pause of each connection between two requests. Requests cost
 * the tasks and the Engines' logs more than the load itself.
 */
export async function unharmed(
  places: readonly Place[],
  urls: readonly string[],
  action: () => Promise<void>,
  { pauseMs = 25, keepsConnections = true } = {},
): Promise<LoadCounts[]> {
  await using loads = new AsyncDisposableStack();
  const start = async (place: Place, keepAlive: boolean): Promise<Load> =>
    loads.use(
      await startLoad(place, {
        urls,
        keepAlive,
        connections: CONNECTIONS,
        pauseMs,
        timeoutMs: PATIENCE_MS,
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
  await action();
  await flow((CONNECTIONS * AFTERWARDS_MS) / pauseMs);
  const counts = await Promise.all(running.map((load) => load.stop()));
  for (const { failed, retried, errors } of counts) {
    assert.deepEqual({ failed, retried, errors }, { failed: 0, retried: 0, errors: {} });
  }
  return counts;
}
