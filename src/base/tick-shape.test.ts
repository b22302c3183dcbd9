import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

/** Whether the object of the tick in which `keepTickShape` acts is still there after a full garbage collection. */
async function survives(call: string): Promise<boolean> {
  const program = `
    import { createHook } from "node:async_hooks";
    import { setTimeout as pause } from "node:timers/promises";
    import { keepTickShape } from ${JSON.stringify(new URL("./tick-shape.ts", import.meta.url).href)};
    let tick;
    const hook = createHook({ init: (id, type, cause, object) => { tick = new WeakRef(object); } }).enable();
    ${call};
    hook.disable();
    await pause(1);
    gc();
    console.log(tick.deref() !== undefined);
  `;
  const args = ["--expose-gc", "--input-type=module", "-e", program];
  return (await promisify(execFile)(process.execPath, args)).stdout === "true\n";
}

test("keepTickShape keeps the object of a tick, which is collected otherwise", async () => {
  assert.equal(await survives("process.nextTick(() => {})"), false);
  assert.equal(await survives("keepTickShape()"), true);
});
