import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

/** Whether V8's flags change. Its tag for cached code contains their hash. */
async function changesFlags(...flags: string[]): Promise<boolean> {
  const program = `
    import { cachedDataVersionTag } from "node:v8";
    import { endMemorySaver } from ${JSON.stringify(new URL("./memory-saver.ts", import.meta.url).href)};
    const before = cachedDataVersionTag();
    endMemorySaver();
    console.log(cachedDataVersionTag() !== before);
  `;
  const args = [...flags, "--input-type=module", "-e", program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  assert.doesNotMatch(stderr, /illegal|unrecognized/i);
  return stdout === "true\n";
}

test("endMemorySaver changes V8's flags only if the saver is on", async () => {
  assert.equal(await changesFlags("--memory-saver-mode"), true);
  assert.equal(await changesFlags(), false);
});
