/** The Engine's contract on the simulated Engine, called from another process as a daemon calls it. */
import { FakeKeeper } from "../../../../src/node/agent/testing/fakes.ts";
import type { Engine } from "../../../../src/node/engine/engine.ts";
import {
  type ContractProgram,
  engineContract,
} from "../../../../src/node/engine/testing/engine-contract.ts";
import { SimEngine } from "../edges/engine.ts";
import type { Image } from "../edges/programs.ts";
import { remote } from "../edges/remote.ts";
import { test } from "../etcd/simulated.ts";
import { currentProcess } from "../world/process.ts";

const QUICK = { startMs: 50, stopMs: 20 };
const IMAGES: Record<`${ContractProgram}:latest`, Image> = {
  "forever:latest": { ...QUICK, codeOnSignal: 7 },
  "stubborn:latest": { ...QUICK, stopMs: 3_600_000 },
  "exit-3:latest": { ...QUICK, exitCode: 3 },
  "talk:latest": {
    ...QUICK,
    output: [
      { stream: "stdout", text: "out\n" },
      { stream: "stderr", text: "err\n" },
    ],
  },
  "sick:latest": { ...QUICK, health: "unhealthy" },
  "missing:latest": { ...QUICK, startError: "executable file not found in $PATH" },
};

let engine: Engine;

engineContract("simulated Engine", {
  image: "forever:latest",
  engine: () => engine,
  program: (name) => ({ image: `${name}:latest` }),
  it: (name, run) =>
    test(name, () => {
      const { host } = currentProcess();
      const owner = host.spawn("engine", () => {});
      engine = remote(new SimEngine(host, new FakeKeeper(), IMAGES), () => owner);
      return run();
    }),
});
