import assert from "node:assert/strict";
import { test } from "node:test";
import { DIFFERENCES } from "../swarm/differences.ts";
import { formatOutcome, Recording } from "../swarm/outcomes.ts";
import { CASES, type Case, nameOf } from "../swarm/sequences.ts";
import { lossesOf } from "../swarm/verdict.ts";
import { outcomeOnWeft } from "../swarm/weft-cluster.ts";

const recording = new Recording();

/** Weft has to match one whole outcome of Docker Swarm, apart from the losses that a difference lists. */
async function faultOf(played: Case): Promise<string | undefined> {
  const name = nameOf(played);
  const weft = await outcomeOnWeft(played);
  const outcomes = recording.outcomesOf(name);
  const losses = outcomes.map((swarm) => lossesOf(played, weft, swarm));
  const listed = DIFFERENCES.find(({ cases }) => cases.includes(name))?.losses;
  if (losses.some(({ length }) => length === 0))
    return listed && `${name} is no longer worse: remove it from differences.ts`;
  if (losses.some((some) => some.every((loss) => listed?.includes(loss)))) return undefined;
  const lines = outcomes.map(
    (swarm, at) => `  Swarm: ${formatOutcome(swarm)} (${losses[at]?.join()})`,
  );
  return [`${name} is worse`, `  Weft:  ${formatOutcome(weft)}`, ...lines].join("\n");
}

test("the recording has exactly the cases, and each difference names some of them", () => {
  const names = CASES.map(nameOf);
  assert.deepEqual(recording.names.toSorted(), names.toSorted());
  const unknown = DIFFERENCES.flatMap(({ cases }) => cases).filter((name) => !names.includes(name));
  assert.deepEqual(unknown, []);
});

for (const [events, cases] of Map.groupBy(CASES, ({ sequence }) => sequence.join(" "))) {
  test(`Weft is as good as Docker Swarm: ${events}`, async () => {
    const faults: string[] = [];
    for (const played of cases) {
      const fault = await faultOf(played);
      if (fault !== undefined) faults.push(fault);
    }
    assert.equal(faults.length, 0, faults.join("\n"));
  });
}
