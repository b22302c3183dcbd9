import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { NO_LEADER_MESSAGE } from "../../shared/cluster/not-leader.ts";
import { MajorityWait } from "./majority-wait.ts";

test("each loss of the majority has the whole 5 s, so a change outlasts several short ones", () => {
  const clock = new FakeClock();
  let hasMajority = true;
  const wait = new MajorityWait(clock, () => hasMajority);
  const failureAfterSecond = () => {
    clock.advance(1_000);
    return wait.failure()?.message;
  };
  for (let loss = 0; loss < 3; loss++) {
    hasMajority = true;
    assert.equal(failureAfterSecond(), undefined);
    hasMajority = false;
    for (let second = 0; second < 5; second++) assert.equal(failureAfterSecond(), undefined);
  }
  assert.equal(failureAfterSecond(), NO_LEADER_MESSAGE);
});
