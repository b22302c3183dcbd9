/** The committed eBPF programs are what the compiler makes of their sources. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { compile, PROGRAMS } from "../../../src/node/datapath/offload/testing/compile.ts";

const isDebian12 = /^VERSION_CODENAME=bookworm$/m.test(readFileSync("/etc/os-release", "utf8"));
const skip = !isDebian12 && "needs Debian 12's clang 14 and libbpf 1.1: others give other bytes";

describe("the compiler", { skip }, () => {
  it("gets every C source", () => {
    const sources = globSync(new URL("../../../src/**/*.c", import.meta.url).pathname);
    assert.deepEqual(sources.toSorted(), PROGRAMS.map(({ source }) => source).toSorted());
  });

  for (const { name, source, module } of PROGRAMS) {
    it(`makes the committed program of ${name}`, async () => {
      const { OBJECT } = (await import(module)) as { OBJECT: string };
      const committed = gunzipSync(Buffer.from(OBJECT, "base64"));
      const fix = "run 'npm run generate:offload' and commit what it writes";
      assert.ok(compile(source).equals(committed), fix);
    });
  }
});
