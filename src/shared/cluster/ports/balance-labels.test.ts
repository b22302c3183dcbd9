import assert from "node:assert/strict";
import { test } from "node:test";
import { serviceLabelProblems } from "../labels/label-problems.ts";
import { LABELS } from "../labels/label-table.ts";
import type { Labels } from "../objects.ts";
import { specWithLabels } from "../testing/label-checks.ts";
import { balanceLabelsOf } from "./balance-labels.ts";

const mistakesOf = (labels: Labels) => serviceLabelProblems(specWithLabels(labels));

test("values are accepted as users type them", () => {
  const preferences = {
    node: ["node", " Node ", '"node"', "node.id"],
    "node.labels.zone": ["zone", "zone,", "node.labels.zone", "Node.Labels.zone"],
    "node.labels.Rack": ["Rack"],
    "node.labels.node": ["node.labels.node"],
    "node.labels.topology.example.com/zone": ["topology.example.com/zone"],
    "engine.labels.site": ["engine.labels.site"],
  };
  for (const [prefer, values] of Object.entries(preferences)) {
    for (const value of values) {
      assert.deepEqual(balanceLabelsOf({ [LABELS.prefer.name]: value }), { prefer });
      assert.deepEqual(mistakesOf({ [LABELS.prefer.name]: value }), []);
    }
  }
  const labels = { [LABELS.sticky.name]: "'Client'", [LABELS.prefer.name]: "none" };
  assert.deepEqual(balanceLabelsOf(labels), { sticky: true });
  assert.deepEqual(mistakesOf(labels), []);
});

test("a wrong value has no effect, and its mistake has an example", () => {
  const wrong = [
    [
      LABELS.prefer.name,
      "zone=east",
      /"zone=east" is neither node nor .* weft.balance.prefer=zone$/,
    ],
    [LABELS.prefer.name, "node,zone", /the key of one node label/],
    [LABELS.sticky.name, "cookie", /"cookie" .* write weft.balance.sticky=client$/],
  ] as const;
  for (const [key, value, text] of wrong) {
    assert.deepEqual(balanceLabelsOf({ [key]: value }), {});
    assert.match(mistakesOf({ [key]: value }).join(), text);
  }
});

test("a preference contradicts sticky clients, which win in a stored service", () => {
  const labels = { [LABELS.prefer.name]: "node", [LABELS.sticky.name]: "client" };
  assert.match(mistakesOf(labels).join(), /contradict each other/);
  assert.deepEqual(balanceLabelsOf(labels), { sticky: true });
});
