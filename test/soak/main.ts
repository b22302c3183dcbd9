/**
 * `make soak`, or `node test/soak/main.ts --minutes 10 --seed 7 --json result.json`: runs random operations from
 * a seed under load. Fails when a planned operation lost a request. With `--ipv6` the hosts use IPv6 between
 * them, and clients use both addresses of each host.
 */
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { seededRandom } from "../../src/base/testing/seeded-random.ts";
import { SERVICES, SoakCluster } from "./cluster.ts";
import { drawnOperations } from "./operations.ts";
import { describeResult, describeTotals, type OperationResult, totalsOf } from "./report.ts";
import { runOperations } from "./run.ts";

const REPLICAS = 3;

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    ipv6: { type: "boolean", default: false },
    json: { type: "string" },
  },
});
const say = (lines: readonly string[]) => void process.stdout.write(`${lines.join("\n")}\n`);

const minutes = Number(values.minutes);
const seed = Number(values.seed);
if (!(minutes > 0) || !Number.isInteger(seed)) {
  process.stderr.write(
    "usage: node test/soak/main.ts [--minutes N] [--seed N] [--ipv6] [--json FILE]\n",
  );
  process.exit(2);
}
say([`seed ${seed}, ${minutes} minutes: three hosts under ten loads`]);
await using cluster = await SoakCluster.create(REPLICAS, SERVICES, { ipv6: values.ipv6 });
const operations = drawnOperations(seededRandom(seed));
const results = await runOperations(
  cluster,
  operations,
  (result) => say(describeResult(result)),
  AbortSignal.timeout(minutes * 60_000),
);
say(["", ...describeTotals(results)]);
if (values.json !== undefined) writeFileSync(values.json, `${jsonOf(results)}\n`);
const planned = results.filter(({ operation }) => operation.planned);
process.exitCode = totalsOf(planned).failed === 0 ? 0 : 1;

function jsonOf(all: readonly OperationResult[]): string {
  const operations = all.map(({ operation, tookMs, startedAt, spans }) => ({
    name: operation.name,
    planned: operation.planned,
    startedAt,
    tookMs,
    loads: Object.fromEntries(spans),
  }));
  return JSON.stringify({ seed, minutes, operations }, undefined, 2);
}
