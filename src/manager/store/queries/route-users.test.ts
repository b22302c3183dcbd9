import assert from "node:assert/strict";
import { test } from "node:test";
import { usersInSecret } from "./route-users.ts";

test("a stored list of users works with a comment in Latin-1", () => {
  const usersOf = (text: string) => usersInSecret({ name: "users", labels: {}, data: btoa(text) });
  const user = "ada:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
  assert.ok(Array.isArray(usersOf(user)));
  assert.deepEqual(usersOf(`# f\xFCr alle\n${user}`), usersOf(user));
});
