import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";

/** Reports each check that found the session alive, and waits for SIGUSR2 before the next. */
const PROGRAM = `
  import { sessionEnd } from ${JSON.stringify(import.meta.resolve("./session-end.ts"))};
  setInterval(() => {}, 1e6);
  await sessionEnd({ timer(_name, _ms, check) { process.once("SIGUSR2", check); console.error("alive"); } });
  process.exit(0);
`;

for (const order of [
  ["stdin", "stdout"],
  ["stdout", "stdin"],
] as const) {
  test(`a session outlasts its closed ${order[0]}, and ends when ${order[1]} closes too`, async (t) => {
    const child = spawn(process.execPath, ["--input-type=module", "--eval", PROGRAM]);
    t.after(() => child.kill());
    const outcome = () =>
      Promise.race([
        once(child.stderr, "data").then(([data]) => String(data).trim()),
        once(child, "exit").then(([status]) => `exit ${status}`),
      ]);
    const seen = [await outcome()];
    for (const pipe of order) {
      await once(child[pipe].destroy(), "close");
      child.kill("SIGUSR2");
      seen.push(await outcome());
    }
    assert.deepEqual(seen, ["alive", "alive", "exit 0"]);
  });
}
