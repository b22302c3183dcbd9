import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { handlesSignal, taskProcesses, workedMsIn } from "./processes.ts";

/** `caught` and `blocked`: masks as the kernel prints them, bit 0 for signal 1. */
function status(caught: string, blocked = "0000000000000000", pids = "4242\t1"): string {
  const masks = [`SigBlk:\t${blocked}`, "SigIgn:\t0000000000001000", `SigCgt:\t${caught}`];
  return ["Name:\tsh", `NSpid:\t${pids}`, ...masks, ""].join("\n");
}

const SIGTERM = "0000000000004000";
const SIGQUIT = "0000000000000004";
const NONE = "0000000000000000";

describe("the first process of a container", () => {
  for (const [what, text, signal, isHandled] of [
    ["a signal that it has a handler for", status(SIGTERM), undefined, true],
    ["not one that it has none for", status(NONE), undefined, false],
    ["one that it blocks, to read it from a signalfd", status(NONE, SIGTERM), "SIGTERM", true],
    ["what its image names, by name", status(SIGQUIT), "SIGQUIT", true],
    ["by name without its prefix", status(SIGTERM), "quit", false],
    ["by number", status(SIGQUIT), "3", true],
    ["what nobody can keep from it", status(NONE), "SIGKILL", true],
    ["one that is not known here, as far as anybody can tell", status(NONE), "SIGRTMIN+3", true],
    ["any, where it is not the first after all", status(NONE, NONE, "4242"), undefined, true],
    ["any, where it cannot be looked at", "", undefined, true],
  ] as const) {
    it(`handles ${what}`, () => assert.equal(handlesSignal(text, "do_wait", signal), isHandled));
  }

  it("handles signals while it waits for one, as the init of --init does with empty masks", () => {
    assert.equal(handlesSignal(status(NONE), "do_sigtimedwait.isra.0"), true);
    assert.equal(handlesSignal(status(NONE), "0"), undefined, "it may be waking from that call");
  });

  it("is read from the kernel: this one is not the first of a container", async () => {
    assert.equal(await taskProcesses.handles(process.pid), true);
  });
});

it("a process's processor time includes that of children that have ended", () => {
  const before = "1 1 1 0 -1 4194560 100 200 0 0";
  assert.equal(workedMsIn(`17 (a (b) c) S ${before} 5 6 7 8 20 0 1 0 33`), 260);
});
