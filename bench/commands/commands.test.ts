import assert from "node:assert/strict";
import { test } from "node:test";
import { requireLines, type Sample } from "./stopwatch.ts";
import { renderCommands, summarizeCommands } from "./table.ts";

test("a missing line and a surplus one fail the benchmark", () => {
  const output = "NAME\nweb 1/1\ndb 0/1\n";
  requireLines("ls", output, [1, /1\/1/]);
  assert.throws(() => requireLines("ls", output, [2, /1\/1/]), /'ls' has printed 1 lines/);
  assert.throws(() => requireLines("ls", output, [1, /\/1/]), /2 lines like .*, not 1/);
});

test("the table has medians, and the manual gets only the deploys", () => {
  const sample = (wallMs: number): Sample => ({
    wallMs,
    runningMs: undefined,
    commandMs: 100,
    peakBytes: 2 ** 25,
    hosts: { wholeMs: 300, ownMs: 200 },
  });
  const [Weft, size] = [[9_000, 1_000, 2_000].map(sample), "10 services"];
  const results = [
    { title: "weft why", size, samples: { Weft, "Docker Swarm": [] } },
    { title: "weft deploy", size, samples: { Weft, "Docker Swarm": [sample(500)] } },
  ];
  const [whole, summary] = [renderCommands, summarizeCommands].map((render) =>
    render({ rounds: 3, results, hangs: ["logs"] }).replaceAll(/ +/g, " "),
  );
  assert.match(whole ?? "", /^weft why 10 services 2.00 \/ – 0.10 \/ – 0.30 \/ – 0.20 32 \/ –$/m);
  assert.match(whole ?? "", /hung in 1 of 3 rounds: logs$/);
  assert.match(summary ?? "", /time\nweft deploy 10 services 2.00 \/ 0.50 0.40 \/ 0.40$/);
});
