import { setImmediate } from "node:timers/promises";

type Pulled<T> = IteratorResult<T> | { readonly error: unknown };

/**
 * Groups items so that they can share a message. A batch ends with the turn of the event loop, or when its size reaches
 * `sizeMax`. After each batch, the next one also gathers items until `pause` resolves. So the first item after a quiet
 * time does not wait. The source is read at most one item ahead.
 */
export async function* inBatches<T>(
  source: AsyncIterable<T>,
  sizeOf: (item: T) => number,
  sizeMax: number,
  pause: () => Promise<void>,
): AsyncIterable<readonly T[]> {
  const items = source[Symbol.asyncIterator]();
  // The source may fail while the consumer works on the batch before.
  const pull = (): Promise<Pulled<T>> => items.next().catch((error: unknown) => ({ error }));
  let next = pull();
  let paused = Promise.resolve();
  try {
    for (;;) {
      const first = await next;
      if ("error" in first) throw first.error;
      if (first.done === true) return;
      const batch = [first.value];
      const due = paused.then(() => setImmediate(undefined));
      next = pull();
      for (let size = sizeOf(first.value); size < sizeMax; next = pull()) {
        const pulled = await Promise.race([next, due]);
        if (pulled === undefined || "error" in pulled || pulled.done === true) break;
        batch.push(pulled.value);
        size += sizeOf(pulled.value);
      }
      paused = pause();
      yield batch;
    }
  } finally {
    // A source that waits for its next item ends only after that.
    items.return?.().catch(() => {});
  }
}
