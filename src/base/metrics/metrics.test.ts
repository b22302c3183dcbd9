import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { parseMetrics } from "../testing/parse-metrics.ts";
import { Meters } from "./meters.ts";
import { Duration, metric, metricsPage } from "./metrics.ts";

describe("a page of metrics", () => {
  it("is in Prometheus' format", () => {
    const page = metricsPage([
      {
        name: "weft_things",
        help: "Things\nthere are.",
        kind: "gauge",
        samples: [{ labels: { name: 'a "b"\\c\n' }, value: 2 }],
      },
      { name: "weft_events_total", help: "Events.", kind: "counter", samples: [{ value: 3 }] },
    ]);
    assert.equal(
      page,
      "# HELP weft_things Things\\nthere are.\n" +
        "# TYPE weft_things gauge\n" +
        'weft_things{name="a \\"b\\"\\\\c\\n"} 2\n' +
        "# HELP weft_events_total Events.\n" +
        "# TYPE weft_events_total counter\n" +
        "weft_events_total 3\n",
    );
    assert.deepEqual([...parseMetrics(page).keys()], ["weft_things", "weft_events_total"]);
  });

  it("omits families without samples", () => {
    assert.equal(metricsPage([metric("weft_nodes", [])]), "");
  });

  it("is valid for any label value", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme" }), fc.double({ noNaN: true }), (name, value) => {
        const page = metricsPage([metric("weft_nodes", [{ labels: { name }, value }])]);
        const [read] = parseMetrics(page).get("weft_nodes")?.samples.values() ?? [];
        assert.equal(read, Object.is(value, -0) ? 0 : value);
      }),
      { examples: [["\u2028", 1]] },
    );
  });

  it("counts durations in cumulative buckets", () => {
    const duration = new Duration();
    for (const ms of [0.5, 1, 2, 999, 60_001]) duration.observe(ms);
    const page = metricsPage([duration.family("weft_apply_duration_seconds")]);
    const samples = parseMetrics(page).get("weft_apply_duration_seconds")?.samples;
    const bucket = (le: string) => samples?.get(`weft_apply_duration_seconds_bucket{le="${le}"}`);
    assert.deepEqual(["0.001", "0.0025", "0.5", "1", "60", "+Inf"].map(bucket), [2, 3, 3, 4, 4, 5]);
    assert.equal(samples?.get("weft_apply_duration_seconds_sum")?.toFixed(4), "61.0035");
  });

  it("of all meters follows the naming conventions from the start", () => {
    const families = parseMetrics(metricsPage(new Meters().families()));
    assert.ok(families.has("weft_apply_duration_seconds"));
    for (const [name, { kind }] of families) {
      assert.match(name, kind === "gauge" ? /^weft_\w+(?<!_total)$/ : /^weft_\w+_(seconds|total)$/);
    }
  });

  for (const [what, page] of [
    ["a name without type", "weft_x 1\n"],
    ["a series twice", "# HELP weft_x X.\n# TYPE weft_x gauge\nweft_x 1\nweft_x 2\n"],
    ["a counter that is no total", "# HELP weft_x X.\n# TYPE weft_x counter\nweft_x 1\n"],
    ["a label without quotes", "# HELP weft_x X.\n# TYPE weft_x gauge\nweft_x{a=b} 1\n"],
  ] as const) {
    it(`is refused with ${what}, by what reads it here`, () => {
      assert.throws(() => parseMetrics(page));
    });
  }
});
