import assert from "node:assert/strict";
import { test } from "node:test";
import { timeText } from "../../../base/time-zones/time-zone.ts";
import { scheduleOf } from "./schedule.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** Changes of daylight saving time: by an hour at night, at midnight, and by half an hour. */
const CHANGES = [
  ["America/New_York", "2027-03-14T07:00Z"],
  ["America/New_York", "2027-11-07T06:00Z"],
  ["America/Santiago", "2027-04-04T03:00Z"],
  ["America/Santiago", "2027-09-05T04:00Z"],
  ["Australia/Lord_Howe", "2027-04-03T15:00Z"],
  ["Australia/Lord_Howe", "2027-10-02T15:30Z"],
] as const;

for (const [zone, change] of CHANGES) {
  test(`the next time is the same from any moment before it, around ${change} in ${zone}`, () => {
    const changeMs = Date.parse(change);
    for (const expression of [
      "@daily",
      "30 23 * * *",
      "45 1 * * *",
      "15 2 * * *",
      "*/20 * * * *",
    ]) {
      const { nextAfter } = scheduleOf({ "weft.schedule": expression, "weft.schedule.zone": zone });
      let nextMs = 0;
      for (let ms = changeMs - 2 * HOUR + 1; ms < changeMs + 2 * HOUR; ms += 15 * MINUTE) {
        const [found, what] = [nextAfter(ms), `${expression} after ${timeText(ms, () => 0)}`];
        assert.ok(found > ms && found < ms + 25 * HOUR, what);
        if (nextMs > ms) assert.equal(found, nextMs, what);
        nextMs = found;
      }
    }
  });
}

test("a fixed time runs once at a change of the offset, and an interval keeps its length", () => {
  const minutesAround = (change: string, expression: string) => {
    const labels = { "weft.schedule": expression, "weft.schedule.zone": "Europe/Berlin" };
    const [{ nextAfter }, changeMs] = [scheduleOf(labels), Date.parse(change)];
    const minutes = [];
    for (let ms = nextAfter(changeMs - HOUR); ms < changeMs + HOUR; ms = nextAfter(ms))
      minutes.push((ms - changeMs) / MINUTE);
    return minutes;
  };
  const [spring, autumn] = ["2027-03-28T01:00Z", "2027-10-31T01:00Z"];
  assert.deepEqual(minutesAround(spring, "30 2 * * *"), [0]);
  assert.deepEqual(minutesAround(autumn, "30 2 * * *"), [-30]);
  for (const change of [spring, autumn])
    assert.deepEqual(minutesAround(change, "*/20 * * * *"), [-40, -20, 0, 20, 40]);
});

test("a schedule's times are those of its zone", () => {
  const labels = { "weft.schedule": "0 3 * * *", "weft.schedule.zone": "Asia/Kolkata" };
  const { nextAfter, textOf } = scheduleOf(labels);
  const nextMs = nextAfter(Date.parse("2027-01-15T00:00Z"));
  assert.equal(nextMs, Date.parse("2027-01-15T21:30Z"));
  assert.equal(textOf(nextMs), "2027-01-16 03:00");
});
