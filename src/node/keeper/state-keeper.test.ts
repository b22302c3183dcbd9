import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { writeFailure } from "../../base/disk/files.ts";
import { createLogger, silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { EMPTY_STATE, type KeeperState } from "./keeper-state.ts";
import { StateKeeper } from "./state-keeper.ts";

/** A disk that refuses writes while `fault` is set. */
class FakeDisk {
  fault: string | undefined;
  #saved: KeeperState | undefined;

  get ports(): KeeperState["ports"] | undefined {
    return this.#saved?.ports;
  }

  readonly load = async () => EMPTY_STATE;

  async save(state: KeeperState): Promise<void> {
    if (this.fault !== undefined) {
      const path = "/var/lib/weft/keeper/state.json";
      throw writeFailure(path, Object.assign(new Error("write"), { code: this.fault }));
    }
    this.#saved = state;
  }
}

function stateKeeperOn(disk: FakeDisk) {
  const clock = new FakeClock();
  const lines: string[] = [];
  const states = new StateKeeper({
    file: disk,
    clock,
    log: createLogger({ write: (line) => void lines.push(line) }),
    onChange: () => {},
  });
  const holding = (...ports: number[]) => ports.map((port) => ({ protocol: "tcp" as const, port }));
  const hold = (...ports: number[]) =>
    states.change(async (state) => ({
      state: { ...state, ports: holding(...ports) },
      value: undefined,
    }));
  return { states, clock, lines, hold, holding };
}

test("with a full disk, changes take effect, one message is logged, and the state is written when there is space", async () => {
  const disk = new FakeDisk();
  const { states, clock, lines, hold, holding } = stateKeeperOn(disk);
  disk.fault = "ENOSPC";
  await hold(80);
  await hold(80, 81);
  assert.deepEqual(states.current.ports, holding(80, 81));
  assert.equal(disk.ports, undefined);
  assert.equal(lines.length, 1);
  const why = "cannot write /var/lib/weft/keeper/state.json: the disk is full, make room";
  assert.ok(lines[0]?.includes(why), lines[0]);
  disk.fault = undefined;
  clock.advance(5_000);
  await setImmediate();
  assert.deepEqual(disk.ports, holding(80, 81));
  assert.ok(lines[1]?.includes("on disk again"), lines[1]);
  assert.deepEqual(clock.pending(), []);
});

test("any other disk error fails the change", async () => {
  const disk = new FakeDisk();
  const { states, hold } = stateKeeperOn(disk);
  disk.fault = "EISDIR";
  await assert.rejects(hold(80));
  assert.deepEqual(states.current.ports, []);
});

test("containers that start together share writes, and each waits for its own change", async () => {
  const written: number[] = [];
  const disk = Promise.withResolvers<void>();
  const states = new StateKeeper({
    clock: new FakeClock(),
    log: silentLogger,
    onChange: () => {},
    file: Object.assign(new FakeDisk(), {
      save: async (state: KeeperState) => {
        written.push(state.ports.length);
        await disk.promise;
      },
    }),
  });
  const done: number[] = [];
  const changes = Array.from({ length: 100 }, async (_, at) => {
    await states.change(async (state) => {
      const ports = [...state.ports, { protocol: "tcp" as const, port: at + 1 }];
      return { state: { ...state, ports }, value: undefined };
    });
    done.push(at);
  });
  for (let turn = 0; turn < 300; turn += 1) await setImmediate();
  assert.deepEqual([written, done], [[1], []]);
  disk.resolve();
  await Promise.all(changes);
  assert.deepEqual(written, [1, 100]);
  assert.equal(states.current.ports.length, 100);
});

test("a failed write fails all changes that build on it, and no later one", async () => {
  const disk = new FakeDisk();
  const { states, hold, holding } = stateKeeperOn(disk);
  await hold(80);
  disk.fault = "EIO";
  const failed = await Promise.allSettled([hold(81), hold(82), hold(83)]);
  assert.deepEqual([...new Set(failed.map(({ status }) => status))], ["rejected"]);
  assert.deepEqual(states.current.ports, holding(80));
  disk.fault = undefined;
  await hold(84);
  assert.deepEqual([states.current.ports, disk.ports], [holding(84), holding(84)]);
});

test("a state that is not on disk is not handed over", async () => {
  const disk = new FakeDisk();
  const { states, hold, holding } = stateKeeperOn(disk);
  disk.fault = "ENOSPC";
  await hold(80);
  let passed = 0;
  const pass = async () => void passed++;
  await assert.rejects(states.handOver(pass), { message: /the disk is full, make room/ });
  disk.fault = undefined;
  await states.handOver(pass);
  assert.equal(passed, 1);
  assert.deepEqual(disk.ports, holding(80));
});

test("a stopping keeper tries to write once more", async () => {
  const disk = new FakeDisk();
  const { states, clock, hold, holding } = stateKeeperOn(disk);
  disk.fault = "ENOSPC";
  await hold(80);
  disk.fault = undefined;
  await states.stop();
  assert.deepEqual(disk.ports, holding(80));
  assert.deepEqual(clock.pending(), []);
});
