import assert from "node:assert/strict";
import { test } from "node:test";
import { beginnings } from "./beginnings.ts";

test("the search has a case only for events that can come first", async () => {
  const cases = new Set((await beginnings()).map(([name, event]) => `${name} ${event}`));
  assert.ok(cases.has("single good"));
  assert.ok(!cases.has("single rollback"));
  assert.ok(cases.has("withoutNode rollback"), "this shape has earlier versions");
});
