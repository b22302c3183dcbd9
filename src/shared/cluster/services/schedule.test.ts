import assert from "node:assert/strict";
import { test } from "node:test";
import { timeText } from "../labels/schedule-values.ts";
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
        const [found, what] = [nextAfter(ms), `${expression} after ${timeText(ms, "UTC")}`];
        assert.ok(found > ms && found < ms + 25 * HOUR, what);
        if (nextMs > ms) assert.equal(found, nextMs, what);
        nextMs = found;
      }
    }
  });
}
