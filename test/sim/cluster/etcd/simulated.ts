/** Runs a test's code in one simulated process, on a host that has the model of etcd. */
import { test as nodeTest } from "node:test";
import { mkdirSync } from "../platform/fs.ts";
import { entryText } from "../world/history.ts";
import { currentProcess } from "../world/process.ts";
import { World } from "../world/world.ts";
import { installEtcd } from "./program.ts";

/** A test that takes longer in virtual time fails. */
const TEST_MS_MAX = 3_600_000;

export async function simulated(run: () => Promise<void>, seed = 1): Promise<void> {
  const world = new World(seed);
  world.at(TEST_MS_MAX, () => {
    const last = world.history.entries.slice(-20).map(entryText);
    world.fail(new Error(`the test does not end\n${last.join("\n")}`));
  });
  await world.run(async () => {
    installEtcd(currentProcess().host);
    mkdirSync("/tmp");
    await run();
  });
}

export function test(name: string, run: () => Promise<void>): void {
  nodeTest(name, () => simulated(run));
}
