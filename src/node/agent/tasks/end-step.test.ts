import assert from "node:assert/strict";
import { test } from "node:test";
import {
  causeOf,
  type EndEvent,
  type EndRecord,
  type EndWorld,
  endStep,
  endsWithEngineOrHost,
  NOT_ENDING,
  type StopCause,
} from "./end-step.ts";

const SIGNAL: EndEvent = { kind: "stop signal", mustStop: false };
const ACCEPTS: EndEvent = { kind: "Engine accepts a client" };
const AWAY: EndEvent = { kind: "Engine away" };
const STOP: EndEvent = { kind: "agent stops" };
const UNHEALTHY: EndEvent = { kind: "agent stops", cause: "failed check" };
const RESTART: EndEvent = { kind: "agent stops", cause: "restart" };
const BY_USER: EndRecord = { signal: { isCommand: true } };

const CAUSES: readonly [string, readonly EndEvent[], StopCause | undefined, EndRecord?][] = [
  ["the program exits", [], undefined],
  ["it exits after an Engine's live restore", [AWAY, ACCEPTS], undefined],
  ["it exits while the host shuts down", [{ kind: "host stops" }], undefined],
  ["a user stops it", [SIGNAL, ACCEPTS], "command"],
  ["the Engine ends after a user's stop", [SIGNAL, ACCEPTS, AWAY], "command"],
  ["the Engine accepts no client after the signal", [SIGNAL], "interruption"],
  ["only the next Engine accepts a client", [SIGNAL, AWAY, ACCEPTS], "interruption"],
  ["it has survived a user's signal", [SIGNAL, ACCEPTS, SIGNAL, AWAY], "interruption"],
  ["the agent stops it", [STOP, SIGNAL, ACCEPTS], "interruption"],
  ["it must stop anyway", [{ ...SIGNAL, mustStop: true }, ACCEPTS], "interruption"],
  ["its health check fails", [UNHEALTHY, SIGNAL, ACCEPTS], "failed check"],
  ["managers also stop the unhealthy task", [UNHEALTHY, STOP], "failed check"],
  ["a user restarts it", [SIGNAL, ACCEPTS, RESTART], "restart"],
  ["a user starts it after the agent's stop", [STOP, RESTART], "restart"],
  ["a user stops it without a daemon", [], "command", BY_USER],
  ["the Engine stops it without a daemon", [], "interruption", { signal: {} }],
  ["the power fails after a user's signal", [], "interruption", { ...BY_USER, isLost: true }],
  ["the daemon knows more than the keeper", [SIGNAL, ACCEPTS], "command", { signal: {} }],
];

for (const [what, events, cause, record] of CAUSES) {
  test(`a container's end has ${cause ? `the cause "${cause}"` : "no cause"} if ${what}`, () => {
    assert.equal(causeOf(events.reduce(endStep, NOT_ENDING), record), cause);
  });
}

const AT_REST: EndWorld = { isEngineStopping: false, isEngineAway: false, isSilent: false };
const INTERRUPTIONS: readonly [string, readonly EndEvent[], Partial<EndWorld>, boolean][] = [
  ["its host shuts down", [{ kind: "host stops" }], {}, true],
  ["a stopping Engine signals it", [SIGNAL], { isEngineStopping: true }, true],
  ["a stopping Engine leaves it running", [], { isEngineStopping: true }, false],
  ["a user has stopped it before", [SIGNAL, ACCEPTS], { isEngineStopping: true }, false],
  ["the agent stops it", [STOP], { isSilent: true }, false],
  ["it stops listening without an Engine", [], { isEngineAway: true, isSilent: true }, true],
  ["it serves without an Engine", [], { isEngineAway: true }, false],
];

for (const [what, events, world, ends] of INTERRUPTIONS) {
  test(`a task ${ends ? "ends" : "does not end"} with its Engine or host if ${what}`, () => {
    const state = events.reduce(endStep, NOT_ENDING);
    assert.equal(endsWithEngineOrHost(state, { ...AT_REST, ...world }), ends);
  });
}
