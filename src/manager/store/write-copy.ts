/** Writes a store's objects and secrets to a directory that `openStore` can open. */
import { setImmediate } from "node:timers/promises";
import { batchesOf } from "./batches.ts";
import { SqliteDriver } from "./sqlite-driver.ts";
import { type Change, KINDS, type Snapshot } from "./store.ts";
import type { ValueCodec } from "./value-codec.ts";

/** The weight of the objects in one commit. The event loop is free after each. */
const OBJECTS_AT_ONCE = 100;

export async function writeCopy(
  directory: string,
  snapshot: Snapshot,
  secrets: ReadonlyMap<string, string>,
  codec?: ValueCodec,
): Promise<void> {
  const driver = new SqliteDriver(directory, { codec });
  try {
    for (const [name, value] of secrets) await driver.writeSecret(name, value);
    let base = 0;
    for (const changes of batchesOf(changesIn(snapshot), ({ object }) => object, OBJECTS_AT_ONCE)) {
      await driver.commit([{ revision: snapshot.revision, changes }], base);
      base = snapshot.revision;
      await setImmediate();
    }
  } finally {
    await driver.close();
  }
}

function* changesIn(snapshot: Snapshot): Generator<Change> {
  for (const kind of KINDS) {
    for (const object of snapshot.list(kind)) yield { action: "create", kind, object } as Change;
  }
}
