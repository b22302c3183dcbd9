/**
 * Runs the lab's programs, without a shell. They have a small environment of their own, without this process' proxy
 * settings and the test runner's variables.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock, within } from "../base/clock.ts";
import { defined } from "../base/data/defined.ts";
import { CommandError, LabError } from "./errors.ts";
import { PATIENCE } from "./patience.ts";
import { ProgramFiles } from "./program-files.ts";
import { until } from "./until.ts";

export interface RunOptions {
  readonly stdin?: string | Uint8Array;
  readonly timeoutMs?: number;
  /** Variables to add to the lab's environment. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface RunResult {
  /** The exit status. As in a shell, it is 128 + n after signal n. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

const RUN_TIMEOUT_MS = 180_000;
/** An Engine gives each container ten seconds to stop, and a busy machine is slow. */
const END_TIMEOUT_MS = 120_000 * PATIENCE;

/** Runs a program to its end. Resolves with any exit status. Rejects if the program cannot start or takes too long. */
export async function run(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
  const { stdin, timeoutMs = RUN_TIMEOUT_MS, env } = options;
  const deadlineMs = timeoutMs * PATIENCE;
  const [program = "", ...args] = argv;
  using files = new ProgramFiles(stdin);
  const child = spawn(program, args, { stdio: files.descriptors, env: labEnvironment(env) });
  await spawned(argv, child);
  let isLate = false;
  const deadline = setTimeout(() => {
    isLate = true;
    if (child.pid !== undefined) killTree(child.pid);
  }, deadlineMs);
  if (!hasExited(child)) await once(child, "exit");
  clearTimeout(deadline);
  const output = files.output();
  if (!isLate) return { code: exitStatus(child.exitCode, child.signalCode), ...output };
  const why = `${program} took longer than ${deadlineMs} ms and was ended`;
  throw new CommandError(argv, undefined, output.stderr, why);
}

/** Runs a program that must succeed. Resolves with its standard output. */
export async function runOk(argv: readonly string[], options: RunOptions = {}): Promise<string> {
  const result = await run(argv, options);
  if (result.code !== 0) throw new CommandError(argv, result.code, result.stderr || result.stdout);
  return result.stdout;
}

export interface ServeOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** The file that receives standard output and error. */
  readonly logFile: string;
  /** Whether argv[0] starts the actual program as a child, as nsenter with a PID namespace and `unshare --fork` do. */
  readonly forks?: boolean;
  /** The start ends when the output matches, or the program has ended. Until then the program may run other children. */
  readonly ready?: RegExp;
}

/** A program that runs until it is killed. It has its own session, so Ctrl-C does not end it. */
export class Service {
  readonly argv: readonly string[];
  readonly logFile: string;
  /** The process ID in this process' PID namespace. */
  readonly pid: number;
  /** Resolves with the exit status, as RunResult's code. */
  readonly exited: Promise<number>;
  readonly #child: ChildProcess;
  #running = true;

  private constructor(argv: readonly string[], child: ChildProcess, pid: number, logFile: string) {
    this.argv = argv;
    this.logFile = logFile;
    this.pid = pid;
    this.#child = child;
    this.exited = new Promise((resolve) => {
      const ended = (code: number | null, signal: NodeJS.Signals | null) => {
        this.#running = false;
        resolve(exitStatus(code, signal));
      };
      if (hasExited(child)) ended(child.exitCode, child.signalCode);
      else child.once("exit", ended);
    });
  }

  static async start(argv: readonly string[], options: ServeOptions): Promise<Service> {
    const log = openSync(options.logFile, "a");
    const child = start(argv, { env: options.env, stdio: ["ignore", log, log], detached: true });
    closeSync(log);
    await spawned(argv, child);
    child.unref();
    const { ready, logFile } = options;
    if (ready !== undefined) {
      const isReadyOrExited = () => hasExited(child) || ready.test(readFileSync(logFile, "utf8"));
      await until(isReadyOrExited, { what: `${ready} in ${logFile}`, intervalMs: 5 });
    }
    const pid = options.forks === true ? await forkedPid(child) : child.pid;
    return new Service(argv, child, pid ?? 0, logFile);
  }

  get running(): boolean {
    return this.#running;
  }

  /** The program's output so far, standard output and error. */
  output(): string {
    return readFileSync(this.logFile, "utf8");
  }

  /** Sends a signal to the program. Does nothing if it has ended. */
  signal(signal: NodeJS.Signals): void {
    if (!this.#running || this.pid === 0) return;
    try {
      process.kill(this.pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }

  /** Suspends the program for this time or this work. nsenter stops when its child does, and has to continue first. */
  async pause(during: number | (() => Promise<unknown>)): Promise<void> {
    this.signal("SIGSTOP");
    try {
      await (typeof during === "number" ? pause(during) : during());
    } finally {
      this.#child.kill("SIGCONT");
      this.signal("SIGCONT");
    }
  }

  /** Sends a signal and resolves with the exit status. Rejects if the program keeps running. */
  async end(signal: NodeJS.Signals = "SIGTERM"): Promise<number> {
    // A running service does not keep this process alive, but waiting for its end has to.
    if (this.#running) this.#child.ref();
    this.signal(signal);
    if (!(await within(systemClock, END_TIMEOUT_MS, this.exited))) {
      const cause = `still runs ${END_TIMEOUT_MS / 1_000} s after ${signal}`;
      throw new LabError(`${this.argv.join(" ")} ${cause}:\n${lastLines(this.output())}`);
    }
    return this.exited;
  }
}

/** The environment of all programs that the lab starts. */
export function labEnvironment(
  extra: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const standard = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
  const { NODE_COMPILE_CACHE: compiled, NODE_OPTIONS: options, GOGC: collected } = process.env;
  return {
    PATH: `${standard}:${dirname(process.execPath)}`,
    HOME: process.env["HOME"] ?? "/root",
    // The context in that home may name a real cluster, which `docker` and `weft` would follow.
    DOCKER_CONTEXT: "default",
    LANG: "C.UTF-8",
    TERM: process.env["TERM"] ?? "dumb",
    // The lab's own programs are small, so a cache of compiled code saves most of their start.
    ...defined({ NODE_COMPILE_CACHE: compiled }),
    // Node.js needs options in an emulator (test/kernel/guest.sh).
    ...defined({ NODE_OPTIONS: options }),
    // The Engines' garbage collector.
    ...defined({ GOGC: collected }),
    ...extra,
  };
}

type StartOptions = {
  readonly env: Readonly<Record<string, string>> | undefined;
  readonly stdio: ("ignore" | "pipe" | number)[];
  readonly detached?: boolean;
};

function start(
  argv: readonly string[],
  { env, stdio, detached = false }: StartOptions,
): ChildProcess {
  const [program = "", ...args] = argv;
  return spawn(program, args, { stdio, detached, cwd: "/", env: labEnvironment(env) });
}

function spawned(argv: readonly string[], child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once("spawn", resolve);
    child.once("error", (cause) => {
      reject(new LabError(`cannot run ${argv[0]}: ${cause.message}`, { cause }));
    });
  });
}

/** A program has this many milliseconds to start its child. */
const FORK_POLLS_MAX = 5_000;

async function forkedPid(child: ChildProcess): Promise<number | undefined> {
  for (let poll = 0; poll < FORK_POLLS_MAX; poll++) {
    if (hasExited(child)) return undefined;
    // Earlier children may have ended without being collected.
    const pid = childrenOf(child.pid).at(-1);
    if (pid !== undefined) return pid;
    await pause(1);
  }
  throw new LabError(`${child.spawnfile} (process ${child.pid}) started no child process`);
}

function hasExited({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null;
}

/** The children of a process, oldest first. */
export function childrenOf(pid: number | undefined): number[] {
  if (pid === undefined) return [];
  try {
    const list = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8");
    return list.split(" ").filter(Boolean).map(Number);
  } catch {
    return []; // it has ended
  }
}

/** Kills the children too. A program in a machine does not end with the nsenter that started it. */
function killTree(pid: number): void {
  for (const one of [...childrenOf(pid), pid]) {
    try {
      process.kill(one, "SIGKILL");
    } catch {
      // it has ended
    }
  }
}

const LAST_LINES = 20;

/** The last lines of a program's output usually have the reason for its failure. */
export function lastLines(text: string, lines = LAST_LINES): string {
  return text.trimEnd().split("\n").slice(-lines).join("\n");
}

const SIGNAL_STATUS_BASE = 128;

function exitStatus(code: number | null, signal: NodeJS.Signals | null): number {
  if (code !== null) return code;
  return SIGNAL_STATUS_BASE + (signal === null ? 0 : constants.signals[signal]);
}
