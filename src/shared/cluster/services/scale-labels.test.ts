import assert from "node:assert/strict";
import { test } from "node:test";
import { serviceLabelProblems } from "../labels/label-problems.ts";
import type { Labels, ServiceMode, TaskSpec } from "../objects.ts";
import { makeService } from "../testing/factories.ts";
import { scalePolicyOf } from "./scale-labels.ts";

function specOf(more: Labels, task: Partial<TaskSpec> = {}, mode: ServiceMode = {}) {
  const labels = { "weft.scale.max": "4", "weft.scale.cpu": "0.5", ...more };
  return makeService({ task, spec: { labels, mode } }).spec;
}

const WITH_VOLUME = {
  containerSpec: { image: "db", mounts: [{ type: "volume", source: "data", target: "/data" }] },
} as const;

test("quotes, blanks and a volume that is a cache are accepted", () => {
  const spec = specOf(
    { "weft.scale.min": ' "2"\r', "weft.scale.cpu": ".25", "weft.failover.after": "0" },
    WITH_VOLUME,
  );
  assert.deepEqual(serviceLabelProblems(spec), []);
  assert.deepEqual(scalePolicyOf(spec), { min: 2, max: 4, cores: 0.25 });
});

test("labels that cannot work are refused with the cause", () => {
  const cases = [
    [specOf({ "weft.scale.cpu": "70%" }), /0\.5 for half a core/],
    [specOf({ "weft.scale.cpu": "0" }), /above 0/],
    [specOf({ "weft.scale.cpu": "" }), /no effect without weft.scale.cpu/],
    [specOf({ "weft.scale.min": "0" }), /from 1 to/],
    [specOf({ "weft.scale.min": "5" }), /is below weft.scale.min=5/],
    [specOf({}, {}, { global: {} }), /a global service or a job/],
    [specOf({}, {}, { replicatedJob: {} }), /a global service or a job/],
    [specOf({}, WITH_VOLUME), /local volume data/],
    [specOf({}, { resources: { limits: { nanoCPUs: 5e8 } } }), /never grow.*for example 0\.25/],
  ] as const;
  for (const [spec, problem] of cases) assert.match(serviceLabelProblems(spec).join(), problem);
});
