/**
 * Managers under writes, with clocks that differ, while faults are drawn from a seed. Five managers have two
 * faults at a time. `make search` runs this, or `node test/chaos/main.ts --minutes 10 --seed 7 --managers 5`.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { seededRandom } from "../../src/base/testing/seeded-random.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { lastLines } from "../../src/lab/process.ts";
import { FAULTS, type Fault } from "./faults.ts";
import { Rounds } from "./rounds.ts";

/** The managers' clocks differ by this, in both directions. */
const SKEW_MS = 30_000;
/** So many managers keep their quorum with two faults. */
const MANAGERS_FOR_TWO_FAULTS = 5;
/** Of each daemon, after a failure. */
const LOG_LINES = 100;
const SKEWED_CLOCK = new URL("../support/skewed-clock.ts", import.meta.url).pathname;

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "5" },
    rounds: { type: "string", default: "Infinity" },
    managers: { type: "string", default: "3" },
    seed: { type: "string", default: String(Date.now() % 100_000) },
    /** Only faults with this text in their name. */
    only: { type: "string", default: "" },
  },
});
const print = (text: string) => void process.stdout.write(`${text}\n`);
const random = seededRandom(Number(values.seed));
const faults = FAULTS.filter(({ name }) => name.includes(values.only));
const endsAt = performance.now() + Number(values.minutes) * 60_000;
print(`seed ${values.seed}`);
await using lab = await Lab.create({ hosts: Number(values.managers), clients: 0 });
await Promise.all(
  lab.hosts.map((host, index) =>
    host.startDaemon({
      env: {
        NODE_OPTIONS: `--import=${SKEWED_CLOCK}`,
        WEFT_TEST_SKEW_MS: String(((index % 3) - 1) * SKEW_MS),
      },
    }),
  ),
);
const [first, ...others] = lab.hosts as [Host, ...Host[]];
await first.dockerOk(["swarm", "init", "--advertise-addr", first.ip]);
const token = (await first.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
for (const host of others) await host.dockerOk(["swarm", "join", "--token", token, first.ip]);

const rounds = new Rounds(lab.hosts);
for (let round = 1; round <= Number(values.rounds) && performance.now() < endsAt; round++) {
  const fault = drawn(faults);
  const host = drawn(lab.hosts);
  const second = secondFault(fault, host);
  const gapMs = await rounds.run(fault, host, second).catch((error: unknown) => {
    // The lab removes the logs.
    for (const each of lab.hosts) print(`${each.name}:\n${lastLines(each.daemonLog(), LOG_LINES)}`);
    throw error;
  });
  const more = second === undefined ? "" : `, and ${second[0].name} (${second[1].name})`;
  const counts = `${rounds.writes} writes, ${rounds.removals} removals, away ${gapMs} ms`;
  print(`${round}. ${fault.name} (${host.name})${more}: ${counts}`);
}

/** A change of roles has no second fault, because it leaves fewer managers. */
function secondFault(fault: Fault, host: Host): readonly [Fault, Host] | undefined {
  if (lab.hosts.length < MANAGERS_FOR_TWO_FAULTS || fault.changesRoles === true) return undefined;
  const others = lab.hosts.filter((each) => each !== host);
  return [drawn(FAULTS.filter(({ changesRoles }) => changesRoles !== true)), drawn(others)];
}

function drawn<T>(list: readonly T[]): T {
  const item = list[Math.floor(random.next() * list.length)];
  assert.ok(item !== undefined);
  return item;
}
