import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutHeld } from "./lan.ts";

const own = (...addresses: string[]) =>
  withoutHeld({ name: "eth0", mac: "", addresses }, (one) => one.endsWith("50")).addresses;

test("a held address is not the host's own", () => {
  assert.deepEqual(own("10.0.0.1/24", "10.0.0.50/24"), ["10.0.0.1/24"]);
  assert.deepEqual(own("fd99::50/128", "fd99::1/64"), ["fd99::1/64"]);
});

test("a subnet is of no use while a held address is its primary one", () => {
  assert.deepEqual(own("10.0.0.50/24", "10.1.0.1/24", "10.0.0.2/24"), ["10.1.0.1/24"]);
});
