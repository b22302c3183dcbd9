import assert from "node:assert/strict";
import { test } from "node:test";
import type { Sample } from "../test/programs/clients/client-process.ts";
import { Ledger } from "../test/programs/clients/ledger.ts";
import { faultsOf } from "../test/programs/judgement.ts";
import { harmOf, type Outcome, outageOf, type StepOutcome } from "../test/programs/outcome.ts";
import type { Harm } from "../test/programs/program.ts";

const CASE = { program: "etcd", operation: "drain" };

function played(step: Partial<StepOutcome> = {}, harm: Harm = {}): Outcome {
  const steps = [{ name: "drain", tookMs: 5_000, outageMs: 2_000, turns: 1, ...step }];
  return { ...CASE, kind: "played", steps, harm };
}

function faults(weft: Outcome, swarm = played()): readonly string[] {
  return faultsOf(CASE, { weft: [weft], swarm: [swarm] });
}

test("Weft may be ten seconds later than Swarm, and no more", () => {
  assert.deepEqual(faults(played({ tookMs: 15_000, outageMs: 12_000 })), []);
  assert.deepEqual(faults(played({ tookMs: 15_100, outageMs: 12_100 })), [
    '"drain" takes 15.1 s, and 5.0 s on Swarm',
    '"drain" has an outage of 12.1 s, and 2.0 s on Swarm',
  ]);
});

test("a rolling update gets ten seconds for each task, but its outage gets them once", () => {
  assert.deepEqual(faults(played({ turns: 2, tookMs: 25_000 })), []);
  assert.equal(faults(played({ turns: 2, tookMs: 25_100, outageMs: 12_100 })).length, 2);
});

test("harm is a fault unless Swarm does harm of the same kind", () => {
  const weft = played({}, { "dead members": 1, "lost keys": 9 });
  assert.deepEqual(faults(weft, played({}, { "lost keys": 7 })), [
    "dead members: 1, and none on Swarm",
  ]);
  assert.deepEqual(faults(played(), weft), []);
});

test("a step that Weft leaves unfinished is a fault, whatever Swarm does", () => {
  const unfinished = played({ missing: "no quorum" });
  assert.deepEqual(faults(unfinished, unfinished), [
    '"drain" is unfinished after 5.0 s: no quorum',
  ]);
  assert.deepEqual(faults(played(), unfinished), []);
});

test("a case that either side has not played is a fault", () => {
  const others: readonly Outcome[] = [
    { ...CASE, kind: "not set", reason: "no quorum" },
    { ...played(), program: "redis" },
    { ...played(), operation: "kill" },
    played({ name: "activate" }),
  ];
  for (const other of others) {
    assert.equal(faults(other, played()).length, 1);
    assert.equal(faults(played(), other).length, 1);
  }
});

test("an outage is the sum of the gaps in a step, also at its beginning and its end", () => {
  const served = [1, 13, 14, 18, 19, 40].map(
    (second): Sample => ({ kind: "served", atMs: second * 1_000 }),
  );
  assert.equal(outageOf(served, 10_000, 24_000), 3_000 + 4_000 + 5_000);
  assert.equal(outageOf([{ kind: "not served", error: "", atMs: 1_000 }], 0, 9_000), 9_000);
});

test("an operation's harm includes what later checks miss, and nothing earlier", () => {
  const found: readonly Harm[] = [{ rows: 5 }, { rows: 2, members: 0 }, { rows: 0 }];
  const samples = found.map(
    (harm, atMs): Sample => ({ kind: "checked", condition: { harm }, atMs }),
  );
  assert.deepEqual(harmOf(samples, 1), { rows: 2 });
});

test("a write counts as lost once, and only if it was acknowledged before the read", async () => {
  const ledger = new Ledger();
  for (const id of ["1", "2"]) ledger.add(id);
  const readDuringWrite = async () => {
    ledger.add("3");
    return ["1"];
  };
  assert.equal(await ledger.lost(readDuringWrite), 1);
  assert.equal(await ledger.lost(async () => ["1", "3"]), 0);
});
