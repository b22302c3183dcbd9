import assert from "node:assert/strict";
import { test } from "node:test";
import { Replica } from "../../../../manager/store/replica.ts";
import { servicesToRestore } from "./snapshots.ts";

test("the restore of a removed stack says to deploy it first", () => {
  assert.throws(
    () => servicesToRestore(Replica.empty(), "shop"),
    /shop not found\. .*deploy it first/,
  );
});
