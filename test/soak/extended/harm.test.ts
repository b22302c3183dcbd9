import assert from "node:assert/strict";
import { test } from "node:test";
import { type Harm, harmFaults, type OutageKind } from "../checks/harm.ts";

const REQUEST = { load: "http", service: "web", url: "http://web/", entry: "n1", tookMs: 1, at: 0 };
const [RESET, REFUSED] = [{ error: "ECONNRESET" }, { error: "ECONNREFUSED" }];
const HANGING = { error: "timeout", tookMs: 15_000 };
const LONG_HANG = { ...HANGING, tookMs: 30_000 };

/** n2 fails from 0 to 10 s, and has all tasks of `single`. */
const CASES: readonly (readonly [OutageKind, string, boolean, Partial<Harm>])[] = [
  ["host dies", "a reset long before it", false, { ...RESET, at: -9_000 }],
  ["host dies", "a reset 2 s before it", false, { ...RESET, at: -2_000 }],
  ["host dies", "the reset of an older stream", true, { ...RESET, url: "tcp://web/", at: -2_000 }],
  ["host dies", "a reset at another node after 2 s", true, { ...RESET, at: 2_000 }],
  ["host dies", "a reset at another node after 4 s", false, { ...RESET, at: 4_000 }],
  ["host dies", "a long delay at another node after 4 s", false, { tookMs: 7_000, at: 4_000 }],
  ["host dies", "a time-out at the dead host", true, { ...HANGING, entry: "n2", at: 9_000 }],
  ["host dies", "a refusal after its boot", true, { ...REFUSED, entry: "n2", at: 15_000 }],
  ["host dies", "a time-out after its boot", false, { ...HANGING, entry: "n2", at: 15_000 }],
  ["host dies", "an only task's gap of 8 s", true, { ...REFUSED, service: "single", at: 8_000 }],
  ["host dies", "an only task's gap of 12 s", false, { ...REFUSED, service: "single", at: 12_000 }],
  ["host dies", "a wait until its return", true, { tookMs: 13_000, at: 1_000 }],
  ["host dies", "a hang of 30 s at another node", false, { ...LONG_HANG, at: 1_000 }],
  ["host dies", "a hang of 30 s after its boot", false, { ...LONG_HANG, entry: "n2", at: 11_000 }],
  ["host dies", "a hang of 30 s at the dead host", true, { ...LONG_HANG, entry: "n2" }],
  ["host dies", "a hang that began 9 s before it", false, { ...HANGING, at: -9_000 }],
  ["tasks end", "an answer after 30 s", false, { tookMs: 30_000, at: 9_000 }],
  ["host shuts down", "a reset at another node", false, RESET],
  ["tasks end", "a reset meanwhile", true, { ...RESET, at: 9_000 }],
  ["tasks end", "a time-out meanwhile", false, { ...HANGING, at: 9_000 }],
  ["tasks end", "a reset a second later", false, { ...RESET, entry: "n2", at: 11_000 }],
];

for (const [kind, what, isAllowed, harm] of CASES) {
  test(`${kind}: ${what} is ${isAllowed ? "allowed" : "a fault"}`, () => {
    const outage = { kind, host: "n2", from: 0, to: 10_000, stranded: ["single"] };
    assert.equal(harmFaults([{ ...REQUEST, ...harm }], [outage], 1).length, isAllowed ? 0 : 1);
  });
}

test("without an outage a request must neither fail nor stall", () => {
  assert.deepEqual(harmFaults([{ ...REQUEST, tookMs: 2_000 }], [], 1), []);
  assert.equal(harmFaults([{ ...REQUEST, tookMs: 9_000 }], [], 1).length, 1);
  assert.equal(harmFaults([{ ...REQUEST, ...RESET }], [], 10).length, 1);
});

test("only the clients of a replaced only task may wait for its successor", () => {
  const faults = (harm: Partial<Harm>) => harmFaults([{ ...REQUEST, ...harm }], [], 1, "web");
  assert.deepEqual(faults({ tookMs: 9_000 }), []);
  for (const harm of [{ tookMs: 16_000 }, { tookMs: 9_000, service: "echo" }, RESET])
    assert.equal(faults(harm).length, 1, JSON.stringify(harm));
});

test("a busy machine excuses no stall of 25 s", () => {
  const faults = (harm: Partial<Harm>, interrupted?: string) =>
    harmFaults([{ ...REQUEST, ...harm }], [], 10, interrupted).length;
  assert.deepEqual([faults({ tookMs: 10_000 }), faults({ tookMs: 12_000 })], [0, 1]);
  assert.deepEqual([faults({ tookMs: 22_000 }, "web"), faults({ tookMs: 25_000 }, "web")], [0, 1]);
  const outage = { kind: "host dies", host: "n2", from: 0, to: 40_000, stranded: [] } as const;
  assert.equal(harmFaults([{ ...REQUEST, ...RESET, at: 25_000 }], [outage], 10).length, 1);
});
