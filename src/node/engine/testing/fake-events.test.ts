import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeEvents } from "./fake-events.ts";

test("the reader of a killed daemon takes no event from its successor", async () => {
  const events = new FakeEvents();
  const firstEvent = () => events.read(new AbortController().signal)[Symbol.asyncIterator]().next();
  const readers = [firstEvent(), firstEvent()];
  events.emit({ kind: "volume" });
  events.emit({ kind: "reload" });
  const [, ofSuccessor] = await Promise.all(readers);
  assert.deepEqual(ofSuccessor?.value, { kind: "volume" });
});
