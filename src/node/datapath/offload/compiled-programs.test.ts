import assert from "node:assert/strict";
import { test } from "node:test";
import * as frames from "../overlay/gen/frames.ts";
import * as http1 from "../requests/gen/http1.ts";
import * as forward from "./gen/forward.ts";
import { sourceDigest } from "./testing/source-digest.ts";

for (const [source, { SOURCE_DIGEST }] of [
  ["./forward.c", forward],
  ["../overlay/frames.c", frames],
  ["../requests/http1.c", http1],
] as const) {
  test(`the kernel gets the program that was compiled from ${source}`, () => {
    const digest = sourceDigest(new URL(source, import.meta.url));
    assert.equal(SOURCE_DIGEST, digest, "run 'npm run generate:offload' and commit what it writes");
  });
}
