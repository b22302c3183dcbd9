import assert from "node:assert/strict";
import { test } from "node:test";
import { VERSION } from "../../base/version.ts";
import { keeperVersion } from "./keeper-version.ts";

test("two builds of the same version have different keeper versions", () => {
  const built = (part: string) => `keeper: async () => (await import("./keeper-${part}.js")).it`;
  assert.equal(keeperVersion(built("BVRNXWP7")), `${VERSION}+BVRNXWP7`);
  assert.equal(keeperVersion('(await import("./keeper.ts")).it'), VERSION);
});
