import assert from "node:assert/strict";
import { test } from "node:test";
import { requireAtRest } from "./paused-copy.ts";

const writers = (states: Record<string, string>) =>
  Object.entries(states).map(([id, state]) => ({ id, name: id, state }));
const BEFORE = writers({ db: "paused", old: "exited", next: "created" });

test("a copy counts while containers are only created or removed", () => {
  requireAtRest(BEFORE, writers({ db: "paused", next: "created", other: "created" }));
});

test("a copy is discarded if a writer has continued, started, or run to its end", () => {
  for (const after of [
    { db: "running" },
    { db: "exited" },
    {},
    { db: "paused", next: "running" },
    { db: "paused", next: "exited" },
    { db: "paused", job: "exited" },
  ])
    assert.throws(() => requireAtRest(BEFORE, writers(after)), /has run during the copy/);
});
