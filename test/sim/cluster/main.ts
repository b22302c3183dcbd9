/**
 * Runs one seed after the other until the time is over, or replays one with its whole history.
 *
 *     node test/sim/cluster/main.ts --minutes 10 [--from 1000] [--seeds 500] [--failures 1]
 *     node test/sim/cluster/main.ts --seed 17
 *
 * With `--size 5/3` each cluster has five nodes, of which three are managers. With `--keep-roles` they stay so.
 */
import "./platform/install.ts";
import { type Options, parseOptions } from "./options.ts";
import { entryText } from "./world/history.ts";

const options = optionsOrExit();

// The product has to load after the platform.
const { runSeed } = await import("./run.ts");
const { failureText, replayText } = await import("./report.ts");

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

function optionsOrExit(): Options {
  try {
    return parseOptions(process.argv.slice(2));
  } catch (error) {
    console.error(`sim: ${(error as Error).message}`);
    return process.exit(2);
  }
}

/** Prints each line at once, so that a run that hangs shows where. */
async function replay(seed: number): Promise<boolean> {
  const { size, keepsRoles } = options;
  const outcome = await runSeed({
    seed,
    size,
    keepsRoles,
    onEntry: (entry) => console.log(entryText(entry)),
  });
  const { error, world } = outcome;
  console.log(error === undefined ? `seed ${seed} passes` : `\n${failureText(outcome)}`);
  console.log(`history ${world.history.digest} of ${world.events} events`);
  return error === undefined;
}

async function search(): Promise<boolean> {
  const { from, size, keepsRoles } = options;
  const until = performance.now() + options.minutes * MINUTE_MS;
  const total = { seeds: 0, failures: 0, simulatedMs: 0 };
  const goesOn = () =>
    performance.now() < until && total.seeds < options.seeds && total.failures < options.failures;
  const summary = () => {
    const { user, system } = process.cpuUsage();
    const hours = total.simulatedMs / HOUR_MS;
    const rate = hours / ((user + system) / 1_000 / MINUTE_MS);
    return `${total.seeds} seeds from ${from}, ${total.failures} failed: ${hours.toFixed(2)} simulated hours, ${rate.toFixed(2)} in each minute of CPU time`;
  };
  for (let reportedAt = performance.now(); goesOn();) {
    const seed = from + total.seeds++;
    // After a hang or Ctrl-C, this line is the only record of the seed.
    console.log(`seed ${seed} begins`);
    const outcome = await runSeed({ seed, size, keepsRoles });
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

const hasPassed = options.seed === undefined ? await search() : await replay(options.seed);
process.exitCode = hasPassed ? 0 : 1;
