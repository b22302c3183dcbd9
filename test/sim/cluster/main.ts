/**
 * `make sim`: runs one seed after the other until the time is over, or replays one with its whole history.
 *
 *     node test/sim/cluster/main.ts --minutes 10 [--from 1000] [--seeds 500] [--failures 1]
 *     node test/sim/cluster/main.ts --seed 17
 *
 * With `--size 5/3` each cluster has five nodes, of which three are managers. With `--keep-roles` they stay so.
 */
import "./platform/install.ts";
import { parseArgs } from "node:util";
import { entryText } from "./world/history.ts";

// The product has to load after the platform.
const { runSeed } = await import("./run.ts");
const { failureText, replayText } = await import("./report.ts");

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

const text = { type: "string" } as const;
const { values } = parseArgs({
  options: {
    seed: text,
    minutes: text,
    from: text,
    seeds: text,
    failures: text,
    size: text,
    "keep-roles": { type: "boolean" },
  },
});

const size = values.size === undefined ? undefined : parseSize(values.size);
const keepsRoles = values["keep-roles"];

function parseSize(given: string) {
  const [nodes = 0, managers = 0] = /^\d+\/\d+$/.test(given) ? given.split("/").map(Number) : [];
  if (managers >= 1 && managers <= nodes) return { nodes, managers };
  throw new Error(`--size needs the numbers of nodes and managers, as 5/3, not "${given}"`);
}

function option(name: keyof typeof values, otherwise: number): number {
  const value = Number(values[name] ?? otherwise);
  if (value >= 0) return value;
  throw new Error(`--${name} needs a number, not "${values[name]}"`);
}

async function replay(seed: number): Promise<boolean> {
  const lines: string[] = [];
  const outcome = await runSeed({
    seed,
    size,
    keepsRoles,
    onEntry: (entry) => lines.push(entryText(entry)),
  });
  const { error, world } = outcome;
  lines.push(error === undefined ? `seed ${seed} passes` : `\n${failureText(outcome)}`);
  console.log([...lines, `history ${world.history.digest} of ${world.events} events`].join("\n"));
  return error === undefined;
}

async function search(): Promise<boolean> {
  const from = option("from", Math.floor(Math.random() * 1e9));
  const until = performance.now() + option("minutes", 10) * MINUTE_MS;
  const total = { seeds: 0, failures: 0, simulatedMs: 0 };
  const goesOn = () =>
    performance.now() < until &&
    total.seeds < option("seeds", Number.POSITIVE_INFINITY) &&
    total.failures < option("failures", Number.POSITIVE_INFINITY);
  const summary = () => {
    const { user, system } = process.cpuUsage();
    const hours = total.simulatedMs / HOUR_MS;
    const rate = hours / ((user + system) / 1_000 / MINUTE_MS);
    return `${total.seeds} seeds from ${from}, ${total.failures} failed: ${hours.toFixed(1)} simulated hours, ${rate.toFixed(1)} in each minute of CPU time`;
  };
  for (let reportedAt = performance.now(); goesOn(); ) {
    const outcome = await runSeed({ seed: from + total.seeds++, size, keepsRoles });
    total.simulatedMs += outcome.world.now;
    if (outcome.error !== undefined) {
      total.failures += 1;
      console.log(`${failureText(outcome)}\n${replayText(outcome)}\n`);
    }
    if (performance.now() - reportedAt < MINUTE_MS || !goesOn()) continue;
    reportedAt = performance.now();
    console.log(summary());
  }
  console.log(summary());
  return total.failures === 0;
}

const hasPassed = values.seed === undefined ? await search() : await replay(option("seed", 0));
process.exitCode = hasPassed ? 0 : 1;
