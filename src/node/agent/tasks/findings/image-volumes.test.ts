import assert from "node:assert/strict";
import { test } from "node:test";
import { makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { imageVolumeFindings } from "./image-volumes.ts";

test("only a mount at the same path replaces an image's volume", () => {
  const withMountsAt = (...targets: readonly string[]) => {
    const mounts = targets.map((target) => ({ type: "volume", source: "data", target }) as const);
    const { spec } = makeTask({ spec: { containerSpec: { image: "db", mounts } } });
    return imageVolumeFindings(["/db/data"], spec);
  };
  assert.deepEqual(withMountsAt("/db/data/"), { declaredMounts: { targets: ["/db/data"] } });
  assert.deepEqual(withMountsAt("/db"), {
    imageVolume: "/db/data",
    declaredMounts: { targets: [] },
  });
  assert.deepEqual(withMountsAt(), { imageVolume: "/db/data" });
});
