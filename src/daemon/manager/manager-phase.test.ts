import assert from "node:assert/strict";
import { test } from "node:test";
import { type ManagerEvent, type ManagerPhase, mayWrite, nextPhase } from "./manager-phase.ts";

type Phase = ManagerPhase<"store", "leader">;
type Event = ManagerEvent<"store", "leader">;

const OPENED: Event = { kind: "opened", opened: "store" };
const ELECTED: Event = { kind: "elected" };
const STARTED: Event = { kind: "leader started", leader: "leader" };
const DEPOSED: Event = { kind: "deposed" };
const STOP: Event = { kind: "stop" };

/** The events, the phase after them, and what the manager can do in it. */
const COURSES: Record<string, [Event[], Phase["kind"], string]> = {
  "a manager without a store cannot lead": [[ELECTED, STARTED], "opening", ""],
  "a manager with a store follows": [[OPENED], "following", "read"],
  "users can write before the leader has started": [[OPENED, ELECTED], "taking over", "read write"],
  "an elected manager leads": [[OPENED, ELECTED, STARTED], "leading", "read write lead"],
  "a deposed leader follows": [[OPENED, ELECTED, STARTED, DEPOSED], "following", "read"],
  "a failed takeover ends the writes": [[OPENED, ELECTED, DEPOSED], "following", "read"],
  "a deposed leader can lead again": [
    [OPENED, ELECTED, STARTED, DEPOSED, ELECTED, STARTED],
    "leading",
    "read write lead",
  ],
  "a stopped leader only reads": [[OPENED, ELECTED, STARTED, STOP], "stopped", "read"],
  "a stop ends a takeover": [[OPENED, ELECTED, STOP, STARTED], "stopped", "read"],
  "a stopped manager ignores an election": [[OPENED, STOP, DEPOSED, ELECTED], "stopped", "read"],
  "a stopped manager ignores a store that opens": [[STOP, OPENED], "stopped", ""],
};

for (const [name, [events, kind, abilities]] of Object.entries(COURSES)) {
  test(name, () => {
    const phase = events.reduce<Phase>(nextPhase, { kind: "opening" });
    const can = [phase.opened && "read", mayWrite(phase) && "write", phase.leader && "lead"];
    assert.deepEqual([phase.kind, can.filter(Boolean).join(" ")], [kind, abilities]);
  });
}
