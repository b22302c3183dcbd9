/**
 * A simulated process. All code runs on behalf of one, and the platform's calls act on that process and its host.
 *
 * Promise callbacks belong to the process whose event they follow. So two processes must never share a promise: they use
 * sockets, `post` or `call`.
 */
import type { Clock, Timer } from "../../../../src/base/clock.ts";
import { createLogger, type Logger } from "../../../../src/base/logger.ts";
import type { Random } from "../../../../src/base/random.ts";
import { fork } from "./chance.ts";
import type { Host } from "./host.ts";
import type { World } from "./world.ts";

let running: SimProcess | undefined;

/** Undefined outside of the simulation, and in events of the world itself. */
export function runningProcess(): SimProcess | undefined {
  return running;
}

export function currentProcess(): SimProcess {
  if (running === undefined) throw new Error("this call needs a simulated process");
  return running;
}

/** For the world's loop. */
export function enter(process: SimProcess | undefined): void {
  running = process;
}

interface Work {
  run: (() => void) | undefined;
  readonly isTimer: boolean;
}

export class SimProcess {
  /** As "n1 weft". */
  readonly name: string;
  readonly host: Host;
  readonly world: World;
  readonly random: Random;
  readonly log: Logger;
  readonly #startedAt: number;
  readonly #onExit = new Set<() => void>();
  #isAlive = true;
  #pauses = 0;
  /** Events that became due during a pause. */
  #overdue: Work[] = [];

  readonly clock: Clock = {
    now: () => this.host.timeOfDay,
    monotonic: () => this.world.now - this.#startedAt,
    timer: (_name, delayMs, callback) => this.timer(delayMs, callback),
  };

  constructor(host: Host, program: string) {
    this.name = `${host.name} ${program}`.trim();
    this.host = host;
    this.world = host.world;
    this.random = fork(host.world.random);
    this.#startedAt = host.world.now;
    // The history has its own time.
    const write = (line: string) => this.note(line.slice(line.indexOf(" ") + 1, -1));
    this.log = createLogger({ level: "debug", write });
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isPaused(): boolean {
    return this.#pauses > 0;
  }

  note(text: string): void {
    if (this.#isAlive) this.world.history.note(this.name, text);
  }

  /** Plans an event of this process. */
  post(delayMs: number, run: () => void): Timer {
    return this.#plan(delayMs, { run, isTimer: false });
  }

  /** A timer of Node.js, which waits a millisecond at least. */
  timer(delayMs: number, run: () => void): Timer {
    return this.#plan(delayMs >= 1 ? delayMs : 1, { run, isTimer: true });
  }

  /** Runs `work` in this process, and settles in the calling one. Rejects if this process ends first. */
  call<T>(work: () => T | Promise<T>, delayMs = 0): Promise<T> {
    const caller = currentProcess();
    return new Promise((resolve, reject) => {
      const forget = this.onExit(() =>
        caller.post(delayMs, () => reject(new ProcessEndedError(`${this.name} has ended`))),
      );
      const answer = (settle: () => void) => {
        forget();
        if (this.#isAlive) caller.post(delayMs, settle);
      };
      this.post(delayMs, () => {
        (async () => await work())().then(
          (value) => answer(() => resolve(value)),
          (error: unknown) => answer(() => reject(error)),
        );
      });
    });
  }

  /** Calls back when the process ends, in whichever process ends it. Returns the function that cancels this. */
  onExit(listener: () => void): () => void {
    if (this.#isAlive) this.#onExit.add(listener);
    else listener();
    return () => void this.#onExit.delete(listener);
  }

  /** SIGKILL. The process gets no further event, and its host closes its sockets. */
  kill(): void {
    if (!this.#isAlive) return;
    this.#isAlive = false;
    this.#overdue = [];
    for (const listener of this.#onExit) listener();
    this.#onExit.clear();
  }

  /** SIGSTOP. Each pause needs its own `resume`. */
  pause(): void {
    this.#pauses += 1;
  }

  /** As in Node.js, overdue timers fire before the process reads what has arrived meanwhile. */
  resume(): void {
    if (--this.#pauses > 0) return;
    const overdue = this.#overdue.sort((a, b) => Number(b.isTimer) - Number(a.isTimer));
    this.#overdue = [];
    for (const work of overdue) this.#plan(0, work);
  }

  #plan(delayMs: number, work: Work): Timer {
    this.world.at(delayMs, () => {
      if (work.run === undefined || !this.#isAlive) return;
      if (this.isPaused) return void this.#overdue.push(work);
      enter(this);
      work.run();
    });
    return { cancel: () => (work.run = undefined) };
  }
}

export class ProcessEndedError extends Error {}
