import assert from "node:assert/strict";
import { it } from "node:test";
import type { HealthConfig } from "../../../shared/cluster/objects.ts";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { earlyTimes } from "./early-checks.ts";

const test = ["CMD", "true"];

/** The start interval and the start period, in seconds. */
function secondsOf(own: HealthConfig, Healthcheck = {}) {
  const times = earlyTimes(own, decodeImage({ Config: { Healthcheck } }).Config.Healthcheck);
  return times && [times.startInterval, times.startPeriod].map((ns = 0) => ns / 1e9);
}

it("checks each second, also with the image's check", () => {
  assert.deepEqual(secondsOf({ test, startPeriod: 86_400e9 }), [1, 86_400]);
  assert.deepEqual(secondsOf({ startPeriod: 86_400e9 }, { Test: test }), [1, 86_400]);
  assert.deepEqual(secondsOf({}, { Test: test, StartPeriod: 60e9 }), [1, 60]);
});

it("counts no failed check earlier than the Engine would", () => {
  assert.deepEqual(secondsOf({ test }), [1, 30]);
  assert.deepEqual(secondsOf({ test }, { Interval: 10e9 }), [1, 10]);
  assert.deepEqual(secondsOf({ test, interval: 0.2e9 }, { Interval: 10e9 }), [0.2, 0.2]);
  assert.deepEqual(secondsOf({ test, startPeriod: 6e9 }), [1, 10]);
});

it("keeps a start interval of the service or its image, and adds no check", () => {
  assert.equal(secondsOf({ test, startInterval: 9e9 }), undefined);
  assert.equal(secondsOf({ test }, { StartInterval: 9e9 }), undefined);
  assert.equal(secondsOf({ test: ["NONE"] }, { Test: test }), undefined);
  assert.equal(secondsOf({ startPeriod: 60e9 }), undefined);
});
