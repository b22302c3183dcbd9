/**
 * The behaviour of every Engine, as one suite. It runs on the fake beside the code, on the simulation's Engine, and on a
 * Docker Engine in test/e2e. Each Engine has its own way to run the programs.
 */
import assert from "node:assert/strict";
import { describe, it as nodeIt } from "node:test";
import { NotFoundError } from "../../../base/errors.ts";
import type { ContainerConfig, ContainerEvent, ContainerState, Engine } from "../engine.ts";

export const CONTRACT_PROGRAMS = [
  "forever",
  "stubborn",
  "exit-3",
  "talk",
  "sick",
  "missing",
] as const;
/**
 * `forever` exits with 7 on its stop signal, and `stubborn` ignores it. `exit-3` ends by itself. `talk` writes "out" and
 * "err" and stays. `sick` fails its health check. `missing` is not in the image.
 */
export type ContractProgram = (typeof CONTRACT_PROGRAMS)[number];

export interface ContractHarness {
  /** An image that the Engine has. */
  readonly image: string;
  engine(): Engine;
  /** The part of a container's config that runs the program. */
  program(program: ContractProgram): Partial<ContainerConfig>;
  /** Resolves when a program that handles its stop signal has begun to. At once when absent. */
  readonly handlesSignal?: (containerID: string) => Promise<unknown>;
  /** Declares a test, for an Engine that needs surroundings of its own. `it` of node:test when absent. */
  readonly it?: (name: string, run: () => Promise<void>) => void;
}

/** Longer waits count as failures, also on a real Engine. */
const DEADLINE_MS = 90_000;
const ALL_LOGS = { stdout: true, stderr: true, follow: false, timestamps: true };

export function engineContract(name: string, harness: ContractHarness): void {
  const { it = nodeIt } = harness;
  let made = 0;
  const make = (program: ContractProgram): ContainerConfig => {
    made += 1;
    const taskID = `${program}-${made}`;
    return {
      name: `web.${made}.${taskID}`,
      taskID,
      image: harness.image,
      labels: { purpose: "contract" },
      env: [],
      mounts: [],
      stopGraceMs: 1_000,
      ...harness.program(program),
    };
  };
  const started = async (program: ContractProgram) => {
    const containerID = await harness.engine().create(make(program));
    await harness.engine().start(containerID);
    return containerID;
  };
  const state = (containerID: string) => harness.engine().inspect(containerID);

  describe(`Engine contract: ${name}`, { timeout: 6 * DEADLINE_MS }, () => {
    it("describes the node", async () => {
      const description = await harness.engine().describe();
      assert.equal(description.platform.os, "linux");
      assert.ok((description.resources.nanoCPUs ?? 0) >= 1_000_000_000);
      assert.ok((description.resources.memoryBytes ?? 0) > 0);
    });

    it("is content with an image that is there, and names one that is not as Docker does", async () => {
      await harness.engine().ensureImage(harness.image);
      await assert.rejects(harness.engine().ensureImage("weft-no-such-image"), (error) => {
        assert.ok(error instanceof NotFoundError, String(error));
        assert.match(error.message, /^No such image: weft-no-such-image:latest \(.+\)$/);
        return true;
      });
      const config = { ...make("forever"), image: "weft-no-such-image" };
      await assert.rejects(harness.engine().create(config), /No such image: weft-no-such-image/);
    });

    it("takes a container through its life", async () => {
      const config = make("forever");
      const containerID = await harness.engine().create(config);
      assert.equal((await state(containerID))?.phase, "created");
      await harness.engine().start(containerID);
      const running = await state(containerID);
      assert.equal(running?.phase, "running");
      assert.equal(running?.taskID, config.taskID);
      assert.equal(running?.health, "none");
      assert.ok((running?.pid ?? 0) > 0);
      await harness.engine().start(containerID);
      await harness.handlesSignal?.(containerID);
      await harness.engine().stop(containerID, { stopGraceMs: DEADLINE_MS });
      const exited = await state(containerID);
      assert.equal(exited?.phase, "exited");
      assert.equal(exited?.exitCode, 7);
      await harness.engine().remove(containerID);
      assert.equal(await state(containerID), undefined);
    });

    it("makes one container of a task however often it is asked", async () => {
      const config = make("forever");
      const ids = await Promise.all([
        harness.engine().create(config),
        harness.engine().create(config),
      ]);
      ids.push(await harness.engine().create(config));
      assert.equal(new Set(ids).size, 1);
      const listed = await harness.engine().list();
      assert.equal(listed.filter(({ taskID }) => taskID === config.taskID).length, 1);
      await harness.engine().remove(ids[0] as string);
    });

    it("kills what does not heed its stop signal", async () => {
      const containerID = await started("stubborn");
      await harness.engine().stop(containerID, { stopGraceMs: 1_000 });
      assert.equal((await state(containerID))?.exitCode, 137);
      await harness.engine().remove(containerID);
    });

    it("is not troubled by stopping or removing what is gone", async () => {
      const containerID = await started("exit-3");
      await until(async () => (await state(containerID))?.phase === "exited");
      assert.equal((await state(containerID))?.exitCode, 3);
      await harness.engine().stop(containerID, { stopGraceMs: 1_000 });
      await harness.engine().remove(containerID);
      await harness.engine().stop(containerID, { stopGraceMs: 1_000 });
      await harness.engine().remove(containerID);
    });

    it("removes a container that runs", async () => {
      const containerID = await started("stubborn");
      await harness.engine().remove(containerID);
      assert.equal(await state(containerID), undefined);
    });

    it("says why a start failed, then and later", async () => {
      const containerID = await harness.engine().create(make("missing"));
      await assert.rejects(harness.engine().start(containerID), /not found/);
      const failed = await state(containerID);
      assert.notEqual(failed?.phase, "running");
      assert.match(failed?.error ?? "", /not found/);
      await harness.engine().remove(containerID);
    });

    it("reports an unhealthy container", async () => {
      const containerID = await started("sick");
      await until(async () => (await state(containerID))?.health === "unhealthy");
      assert.equal((await state(containerID))?.phase, "running");
      await harness.engine().remove(containerID);
    });

    it("tells of starts, signals, ends and removals, and of those meanwhile to a reader that comes back", async () => {
      const received: ContainerEvent[] = [];
      const first = await started("forever");
      await listen(harness.engine(), received, { containerID: first, kind: "start" });
      await harness.engine().stop(first, { stopGraceMs: 10_000 });
      await harness.engine().remove(first);
      await listen(harness.engine(), received, { containerID: first, kind: "remove" });
      const kinds = received
        .filter(({ containerID }) => containerID === first)
        .map(({ kind }) => kind);
      assert.deepEqual([...new Set(kinds)], ["start", "signal", "die", "remove"]);
    });

    it("reads logs by stream, each line with its time", async () => {
      const containerID = await started("talk");
      const everything = await until(async () => {
        const lines = await logLines(harness.engine(), containerID, ALL_LOGS);
        return lines.length === 2 ? lines : undefined;
      });
      const plain = everything.map((line) => line.replace(/ [\d:.TZ-]+ /, " ")).sort();
      assert.deepEqual(plain, ["stderr err\n", "stdout out\n"]);
      for (const line of everything) assert.match(line, / \d{4}-\d\d-\d\dT[\d:.]+Z /);
      const errors = await logLines(harness.engine(), containerID, {
        ...ALL_LOGS,
        stdout: false,
        timestamps: false,
      });
      assert.deepEqual(errors, ["stderr err\n"]);
      const none = await logLines(harness.engine(), containerID, { ...ALL_LOGS, tail: 0 });
      assert.deepEqual(none, []);
      await harness.engine().remove(containerID);
    });

    it("follows logs until the container ends, or nobody reads", async () => {
      const containerID = await started("talk");
      const reading = logLines(harness.engine(), containerID, { ...ALL_LOGS, follow: true });
      const unread = new AbortController();
      const stream = harness
        .engine()
        .logs(containerID, { ...ALL_LOGS, follow: true }, unread.signal);
      for await (const _ of stream) unread.abort();
      await harness.handlesSignal?.(containerID);
      await harness.engine().stop(containerID, { stopGraceMs: 1_000 });
      assert.equal((await reading).length, 2);
      await harness.engine().remove(containerID);
    });

    it("lists every container of Weft's with its task", async () => {
      const containerID = await started("forever");
      const listed = await harness.engine().list();
      const own = listed.find((container: ContainerState) => container.containerID === containerID);
      assert.equal(own?.phase, "running");
      await harness.engine().remove(containerID);
    });
  });
}

/** Reads events until the wanted one arrives. */
async function listen(
  engine: Engine,
  received: ContainerEvent[],
  wanted: Omit<ContainerEvent, "taskID">,
): Promise<void> {
  const reading = new AbortController();
  const deadline = setTimeout(
    () => reading.abort(new Error(`no ${wanted.kind} received`)),
    DEADLINE_MS,
  );
  for await (const event of engine.events(reading.signal)) {
    if (event.kind === "reload" || event.kind === "volume") continue;
    received.push(event);
    if (event.containerID === wanted.containerID && event.kind === wanted.kind) reading.abort();
  }
  clearTimeout(deadline);
  assert.ok(received.some((e) => e.containerID === wanted.containerID && e.kind === wanted.kind));
}

async function logLines(
  engine: Engine,
  containerID: string,
  options: Parameters<Engine["logs"]>[1],
): Promise<string[]> {
  const lines: string[] = [];
  for await (const frames of engine.logs(containerID, options, AbortSignal.timeout(DEADLINE_MS))) {
    for (const { stream, data } of frames) lines.push(`${stream} ${Buffer.from(data).toString()}`);
  }
  return lines;
}

/** Polls until there is a result. */
async function until<T>(look: () => Promise<T | undefined>): Promise<NonNullable<T>> {
  const deadline = performance.now() + DEADLINE_MS;
  for (;;) {
    const seen = await look();
    if (seen) return seen;
    assert.ok(performance.now() < deadline, "waited in vain");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}
