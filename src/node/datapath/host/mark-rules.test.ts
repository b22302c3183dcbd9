import assert from "node:assert/strict";
import { test } from "node:test";
import type { ListedRule } from "../../../kernel/routes/network-objects.ts";
import { markRulesOf } from "./mark-rules.ts";

function ruleOf(priority: number, fields: Partial<ListedRule> = {}): ListedRule {
  const mask = fields.mark === undefined ? 0 : 0xffffffff;
  const from = "0.0.0.0/0";
  return { priority, from, mark: 0, mask, table: "100", protocol: 0, isInverted: false, ...fields };
}

test("the rules of Tailscale, wg-quick and cloud images keep flow offload", () => {
  const rules = [
    ruleOf(100, { from: "10.0.0.5/32" }),
    ruleOf(5210, { mark: 0x80000, mask: 0xff0000, table: "main" }),
    ruleOf(5250, { mark: 0x80000, mask: 0xff0000, table: "0" }),
    ruleOf(5270, { table: "52" }),
    ruleOf(32765, { isInverted: true, mark: 51820, table: "51820" }),
    ruleOf(32766, { table: "main" }),
  ];
  assert.deepEqual(markRulesOf(rules), []);
});

test("other rules by mark are named once by their priority", () => {
  const rules = [
    ruleOf(2000, { mark: 7 }),
    ruleOf(2000, { mark: 7 }),
    ruleOf(300, { mask: 0xff }),
    ruleOf(400, { isInverted: true, mark: 7 }),
    ruleOf(500, { mark: 0x80000 }),
  ];
  assert.deepEqual(markRulesOf(rules), [300, 400, 500, 2000]);
});
