import assert from "node:assert/strict";
import { it } from "node:test";
import { validatePayload } from "../../manager/control/payloads/payload-writes.ts";
import { checkName } from "../../manager/control/services/service-names.ts";
import { formatFindings } from "./finding-text.ts";
import { converted, NEWEST } from "./testing/conversion.ts";

const KEYS = [...[58, 59, 60].map((length) => "x".repeat(length)), "a_b-c"];
const NAMES = [...KEYS.map((key) => `shop_${key}`), "a.b", "a b", "a_", "-a", "é"];

function isRefused(check: () => void): boolean {
  try {
    check();
    return false;
  } catch {
    return true;
  }
}

it("exactly the names that the cluster refuses are listed", () => {
  for (const key of KEYS) {
    const isListed = converted({ [key]: {} }).lost.includes(key);
    assert.equal(
      isListed,
      isRefused(() => checkName(`shop_${key}`)),
      key,
    );
  }
  for (const name of NAMES) {
    const key = name.startsWith("shop_") ? name.slice("shop_".length) : "own";
    const payloads = { [key]: { name, file: "/file" } };
    const { lost } = converted(
      {},
      { networks: { [key]: { name } }, configs: payloads, secrets: payloads },
    );
    const isBadPayload = isRefused(() =>
      validatePayload("config", { name, labels: {}, data: "eA==" }),
    );
    assert.deepEqual(
      ["networks", "configs", "secrets"].map((kind) => lost.includes(`${kind}.${key}`)),
      [isRefused(() => checkName(name)), isBadPayload, isBadPayload],
      name,
    );
  }
});

it("the finding names the longest stack that fits, also for a network that the stack adds", () => {
  const services = { ["x".repeat(50)]: { network_mode: "none" } };
  assert.match(formatFindings(converted(services).findings), /_x+-isolated.*at most 3 characters/);
  assert.deepEqual(converted(services, {}, { ...NEWEST, stackName: "abc" }).lost, []);
});
