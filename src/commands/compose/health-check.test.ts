import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import { converted } from "./testing/conversion.ts";

const checking = (command: string, more: Json = {}) => ({
  restart: "always",
  healthcheck: { test: ["CMD-SHELL", command] },
  ...more,
});

it("a check of another service is listed if that one waits for the check", () => {
  const after = (key: string) => ({ depends_on: { [key]: { condition: "service_started" } } });
  const a = checking("curl http://b/");
  assert.deepEqual(converted({ a, b: {} }).lost, []);
  assert.deepEqual(converted({ a, b: after("c"), c: after("a") }).lost, ["a.healthcheck"]);
  assert.deepEqual(converted({ a, b: checking("curl a") }).lost, []);
});

describe("a slow start", () => {
  const test = ["CMD", "true"];
  const deploy = { update_config: { failure_action: "rollback" } };
  for (const [web, period, isLost] of [
    [{}, "24h", false],
    [{ healthcheck: { test } }, "24h", false],
    [{ healthcheck: { test, start_period: "1m30s" } }, "24h", false],
    [{ healthcheck: { test, start_period: "48h0m0s" } }, "48h0m0s", false],
    [{ healthcheck: { test: ["NONE"] } }, undefined, false],
    [{ healthcheck: { test, start_period: "1m30s" }, deploy }, "1m30s", false],
    [{ healthcheck: { test }, deploy }, undefined, true],
    [{ healthcheck: { test }, restart: "no" }, "24h", true],
  ] as const) {
    it(`has the period ${period} with ${JSON.stringify(web)}`, () => {
      const { at, lost } = converted({ web });
      assert.equal(at("services/web/healthcheck/start_period"), period);
      assert.deepEqual(lost, isLost ? ["web.healthcheck"] : []);
    });
  }
});
