import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SERVICE_LABELS, validateServiceLabels, withServiceLabels } from "./service-labels.ts";

describe("a service's labels for Weft", () => {
  for (const value of ["30s", "2m", "1m30s", "0", "0s", "1.5h"]) {
    it(`take ${value} as the drain time`, () => {
      validateServiceLabels({ "weft.drain.timeout": value, other: "weft" });
    });
  }

  for (const { name, example } of SERVICE_LABELS) {
    it(`accept the documented example ${name}=${example}`, () => {
      validateServiceLabels({ [name.replace("[.PORT]", "")]: example });
      if (name.endsWith("[.PORT]")) {
        validateServiceLabels({ [name.replace("[.PORT]", ".8080")]: example });
      }
    });
  }

  for (const [key, value, expected] of [
    ["weft.drain.timeout", "abc", /"abc" is not a duration: expected for example 30s/],
    ["weft.drain.timeout", "", /"" is not a duration/],
    ["weft.drain.timeout", "30", /"30" is not a duration: .* Did you mean '30s'\?$/],
    ["weft.drain.timeout", "2 M", /Did you mean '2m'/],
    ["weft.drain.idle", "HTTP", /Did you mean 'http'/],
    ["weft.hold", "True", /Did you mean 'true'/],
    ["weft.hold", '"true"', /Did you mean 'true'/],
    ["weft.docker.socket", "Engine", /Did you mean 'engine'/],
    ["weft.after", "db migrate", /Did you mean 'db,migrate'/],
    ["weft.after", "'db; Migrate'", /Did you mean 'db,Migrate'/],
    ["weft.schedule", '"0 3 * * MON"', /has quotes.* Did you mean '0 3 \* \* MON'/],
    ["weft.schedule.zone", '"Europe/Berlin"', /Did you mean 'Europe\/Berlin'/],
    ["weft.drain.timeout", "-5s", /"-5s" is not a duration/],
    ["weft.drain.time", "30s", /unknown label weft\.drain\.time: .* are weft\.drain\.timeout/],
    ["weft.failover.after", "30", /"30" is not a duration: expected .* or never/],
    ["weft.failover.after", "Never", /Did you mean 'never'/],
    ["weft.volumes", "true", /"true" is none of stay, leave$/],
    ["weft.drain.idle", "yes", /"yes" is none of http, answered, none$/],
    ["weft.publish.alow", "10.0.0.0/8", /unknown label weft\.publish\.alow/],
    ["weft.publish.allow", "eth0", /"eth0" is neither/],
  ] as const) {
    it(`are refused when wrong: ${key}=${value}`, () => {
      assert.throws(() => validateServiceLabels({ [key]: value }), { message: expected });
    });
  }

  it("apply to running tasks, while other labels stay as they were when the task was created", () => {
    const task = { tier: "old", "weft.drain.timeout": "1s" };
    const service = { tier: "new", "weft.publish.allow": "10.0.0.0/8" };
    assert.deepEqual(withServiceLabels(task, service), {
      tier: "old",
      "weft.publish.allow": "10.0.0.0/8",
    });
  });
});
