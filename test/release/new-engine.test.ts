/** The recorded commands on Debian's newest Engine, typed at Weft and at that Engine's own Swarm. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { NEWEST_CLI, newestCliUnavailable } from "../../src/lab/docker-clis.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { AS_IN_ENGINE_20, DIFFERENCES } from "../compat/differences.ts";
import { playOnSwarm, playOnWeft } from "../compat/play.ts";
import { recordedFor } from "../compat/recordings.ts";

/** The Engine answers it by itself. With containerd's store it fails if a container is being removed. */
const UNSTEADY = "docker system df";

const skip = (await labUnavailable()) ?? newestCliUnavailable() ?? false;

test("every answer equals that of today's Swarm, or is a listed difference", {
  skip,
}, async (t) => {
  const [weft, swarm, recorded] = await Promise.all([
    playOnWeft(NEWEST_CLI, "new"),
    playOnSwarm(NEWEST_CLI, "new"),
    recordedFor(NEWEST_CLI),
  ]);
  for (const [index, answer] of weft.entries()) {
    const { command } = answer;
    if (command in DIFFERENCES || command.startsWith(UNSTEADY)) continue;
    const isAsBefore = AS_IN_ENGINE_20.some((pattern) => pattern.test(command));
    const expected = (isAsBefore ? recorded?.answers : swarm)?.[index];
    await t.test(command, () => assert.deepEqual(answer, expected));
  }
});
