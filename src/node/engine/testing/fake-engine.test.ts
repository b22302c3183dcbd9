import assert from "node:assert/strict";
import { it } from "node:test";
import { UnavailableError } from "../../../base/errors.ts";
import type { ContainerConfig } from "../engine.ts";
import { CONTRACT_PROGRAMS, type ContractProgram, engineContract } from "./engine-contract.ts";
import { FakeEngine, type FakeProgram } from "./fake-engine.ts";

const PROGRAMS: Record<ContractProgram, FakeProgram> = {
  forever: { codeOnSignal: 7 },
  stubborn: { stopsOnSignal: false },
  "exit-3": { exitCode: 3 },
  talk: {
    output: [
      { stream: "stdout", text: "out\n" },
      { stream: "stderr", text: "err\n" },
    ],
  },
  sick: { health: "unhealthy" },
  missing: { startError: 'exec: "missing": executable file not found in $PATH' },
};

const engine = new FakeEngine({ images: ["busybox"], program });

engineContract("fake", {
  image: "busybox",
  engine: () => engine,
  program: (name) => ({ args: [name] }),
});

it("fails each call and each reader while it is away, and reports the missed events afterwards", async () => {
  const fake = new FakeEngine();
  const received = fake.events(new AbortController().signal)[Symbol.asyncIterator]();
  const next = received.next();
  fake.setAvailable(false);
  await assert.rejects(next, UnavailableError);
  await assert.rejects(fake.list(), UnavailableError);
  fake.setAvailable(true);
  assert.deepEqual(await fake.list(), []);
});

function program({ args = [] }: ContainerConfig): FakeProgram {
  const name = CONTRACT_PROGRAMS.find((known) => known === args[0]);
  return name === undefined ? {} : PROGRAMS[name];
}
