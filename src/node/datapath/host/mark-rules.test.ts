import assert from "node:assert/strict";
import { test } from "node:test";
import { markRulesOf } from "./mark-rules.ts";

test("the rules of Tailscale, wg-quick and cloud images keep flow offload", () => {
  const rules = [
    { priority: 100, src: "10.0.0.5", table: "100" },
    { priority: 5210, fwmark: "0x80000", fwmask: "0xff0000", table: "main" },
    { priority: 5250, fwmark: "0x80000", fwmask: "0xff0000", action: "unreachable" },
    { priority: 5270, table: "52" },
    { priority: 32765, not: null, fwmark: "0xca6c", table: "51820" },
    { priority: 32766, fwmark: "0", fwmask: "0", table: "254" },
  ];
  assert.deepEqual(markRulesOf(rules), []);
});

test("other rules by mark are named once by their priority", () => {
  const rules = [
    { priority: 2000, fwmark: "0x7", table: "100" },
    { priority: 2000, fwmark: "0x7", table: "100" },
    { priority: 300, fwmark: "0", fwmask: "0xff", table: "100" },
    { priority: 400, not: null, fwmark: "0x7", table: "100" },
    { priority: 500, fwmark: "0x80000", table: "100" },
  ];
  assert.deepEqual(markRulesOf(rules), [300, 400, 500, 2000]);
});
