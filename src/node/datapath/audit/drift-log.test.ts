import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { DriftLog } from "./drift-log.ts";

function driftLog() {
  const clock = new FakeClock();
  const lines: string[] = [];
  const log = createLogger({ write: (line) => void lines.push(line) });
  return { drifts: new DriftLog({ clock, log }), clock, lines };
}

describe("the log of repairs", () => {
  it("has a repeated repair once an hour, with its count", () => {
    const { drifts, clock, lines } = driftLog();
    const repairedEvery30s = (times: number) => {
      for (let time = 0; time < times; time++) {
        drifts.add([{ text: "x was missing" }]);
        clock.advance(30_000);
      }
    };
    repairedEvery30s(120);
    assert.equal(lines.length, 1);
    repairedEvery30s(1);
    assert.equal(lines.length, 2);
    assert.match(lines[1] ?? "", /repeated=119/);
  });

  it("has a repair again after a minute without it", () => {
    const { drifts, clock, lines } = driftLog();
    for (let time = 0; time < 3; time++) {
      drifts.add([{ text: "x was missing" }]);
      clock.advance(60_000);
    }
    assert.equal(lines.length, 3);
  });

  it("is short, however much there is", () => {
    const { drifts, lines } = driftLog();
    drifts.add(Array.from({ length: 1000 }, (_, index) => ({ text: `route ${index}` })));
    assert.equal(lines.length, 21);
    assert.match(lines.at(-1) ?? "", /more=980/);
  });
});
