import assert from "node:assert/strict";
import { test } from "node:test";
import { accessOf } from "./snapshot-settings.ts";

const OLD = { repository: "s3:example.com/a", password: "old", variables: { KEY: "a" } };

test("the stored credentials stay for the same repository, and never go to another one", () => {
  assert.deepEqual(accessOf({ schedule: "@daily" }, OLD), OLD);
  assert.throws(() => accessOf({ repository: "s3:example.org/b" }, OLD), /--password-file/);
  assert.deepEqual(
    accessOf({ repository: "s3:example.org/b", password: "new" }, OLD).variables,
    {},
  );
});

test("no variable replaces the repository or its password", () => {
  const variables = { KEY: "b", RESTIC_PASSWORD_FILE: "/a", RESTIC_PASSWORD_COMMAND: "b" };
  assert.deepEqual(accessOf({ variables }, OLD).variables, { KEY: "b" });
});

test("a relative path is refused, because restic would create it in the daemon's directory", () => {
  for (const repository of ["backups", "./backups", "local:backups", "s3.example.com/backups", ""])
    assert.throws(
      () => accessOf({ repository, password: "a" }, undefined),
      /expected a repository/,
    );
});
