import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type SessionEffect, type SessionEvent, type SessionPhase, step } from "./session-step.ts";

const EVENTS: readonly SessionEvent[] = ["start", "due", "welcome", "lost", "leave", "stop"];

function after(events: readonly SessionEvent[]) {
  let phase: SessionPhase = "stopped";
  const effects: SessionEffect[] = [];
  for (const event of events) {
    const next = step(phase, event);
    phase = next.phase;
    effects.push(...next.effects);
  }
  return { phase, effects };
}

/** The events after the start, and the phase and the effects that follow the first attempt. */
const COURSES: Record<string, [SessionEvent[], SessionPhase, SessionEffect[]]> = {
  "a failed attempt is repeated": [
    ["lost", "due"],
    "connecting",
    ["close", "retry after attempt", "connect"],
  ],
  "an attempt that hangs is replaced": [["due"], "connecting", ["close", "connect"]],
  "a planned attempt does not end an open session": [["welcome", "due"], "open", []],
  "the loss of a session is reported": [
    ["welcome", "lost"],
    "waiting",
    ["close", "report loss", "retry after session"],
  ],
  "a leaving node waits for its manager's answer": [
    ["welcome", "leave"],
    "leaving",
    ["send leave"],
  ],
  "a node that has left does not connect again": [
    ["welcome", "leave", "lost", "due"],
    "stopped",
    ["send leave", "close", "report loss"],
  ],
  "a node without a session leaves at once": [["leave"], "stopped", ["close"]],
  "a stopped node ignores a planned attempt": [
    ["lost", "stop", "due"],
    "stopped",
    ["close", "retry after attempt"],
  ],
};

for (const [name, [events, phase, effects]] of Object.entries(COURSES)) {
  test(name, () => {
    assert.deepEqual(after(["start", ...events]), { phase, effects: ["connect", ...effects] });
  });
}

test("a node closes each connection before it opens the next, and the last one when it stops", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...EVENTS), { size: "medium" }), (events) => {
      const { phase, effects } = after([...events, "stop"]);
      const uses = effects.filter((effect) => effect === "connect" || effect === "close");
      assert.equal(phase, "stopped");
      assert.match(uses.join(""), /^(connectclose)*$/);
    }),
  );
});
