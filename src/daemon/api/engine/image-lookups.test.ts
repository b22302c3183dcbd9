import assert from "node:assert/strict";
import { test } from "node:test";
import { isFromRegistry } from "./image-lookups.ts";

test("an image with a digest is from a registry, unless the Engine has built and not pushed it", () => {
  const judge = (Identity?: unknown) => {
    const body = Buffer.from(JSON.stringify({ RepoDigests: ["app@sha256:a"], Identity }));
    return isFromRegistry({ status: 200, headers: {}, body });
  };
  const [Build, Pull] = [[{ Ref: "r" }], [{ Repository: "docker.io/me/app" }]];
  assert.deepEqual([judge(), judge({ Pull }), judge({ Build, Pull })], [true, true, true]);
  assert.equal(judge({ Build }), false);
});
