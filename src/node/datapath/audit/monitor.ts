/** Runs a tool that prints a line for each change in the kernel, and restarts it when it ends. */
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { killChild } from "../../../base/process/kill-child.ts";

/** Delay before a restart. It doubles each time up to the maximum. */
const RETRY_MS = 250;
const RETRY_MS_MAX = 30_000;
/** After this long without an end, the delay starts from its minimum again. */
const STABLE_MS = 10_000;
/**
 * The tool does not report when it starts listening. After this time it does, and earlier changes need one more audit.
 */
const LISTENS_MS = 1_000;
/**
 * When a rule is deleted, the tool forgets the sets that the rule has used. It then prints this for each change of their
 * elements, Weft's own included. A new process knows the sets again.
 */
const FORGOTTEN_SET = /^W: .*(unknown set|Set not found)/;
/** The kernel kills the tool when the daemon ends. */
const TIED = ["setpriv", "--pdeathsig", "KILL"];

export interface MonitorComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly onLine: (line: string) => void;
  /** Events may be missing, because the tool was away or reported a loss. */
  readonly onGap: () => void;
}

export class Monitor implements Startable {
  readonly #components: MonitorComponents;
  readonly #command: readonly string[];
  readonly #name: string;
  #child: ChildProcess | undefined;
  #retry: Timer | undefined;
  #listens: Timer | undefined;
  #retryMs = RETRY_MS;
  #stopped = false;

  /** `command`: an argument array. */
  constructor(components: MonitorComponents, command: readonly string[]) {
    this.#components = components;
    this.#command = command;
    this.#name = command.join(" ");
  }

  start(): void {
    try {
      this.#run();
    } catch (error) {
      // The kernel may lack memory for a process. That passes.
      this.#again({ error });
    }
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#retry?.cancel();
    this.#listens?.cancel();
    await killChild(this.#child);
  }

  #run(): void {
    const [tool = "", ...args] = [...TIED, ...this.#command];
    const { clock, onGap } = this.#components;
    this.#listens?.cancel();
    this.#listens = clock.timer("monitor listens", LISTENS_MS, onGap);
    const startedAt = clock.monotonic();
    const child: ChildProcess = spawn(tool, args, { stdio: ["ignore", "pipe", "pipe"] });
    this.#child = child;
    child.once("error", (error) => this.#again({ error }));
    child.once("exit", (code, signal) => {
      if (clock.monotonic() - startedAt >= STABLE_MS) this.#retryMs = RETRY_MS;
      this.#again({ code, signal });
    });
    const { stdout, stderr } = child;
    // Absent if no file can be opened. The error event follows.
    if (!stdout || !stderr) return;
    createInterface({ input: stdout }).on("line", this.#components.onLine);
    // The tool reports a full event buffer on stderr and continues.
    createInterface({ input: stderr }).on("line", (line) => {
      onGap();
      if (FORGOTTEN_SET.test(line)) this.#replace(child);
    });
  }

  #replace(child: ChildProcess): void {
    const hasEnded = child.exitCode !== null || child.signalCode !== null;
    if (child !== this.#child || this.#stopped || hasEnded) return;
    child.removeAllListeners("exit").kill("SIGKILL");
    this.start();
  }

  #again(why: Readonly<Record<string, unknown>>): void {
    if (this.#stopped) return;
    const { clock, log, onGap } = this.#components;
    log.warn("a kernel monitor ended and is restarted", { monitor: this.#name, ...why });
    // nft 1.0.6 crashes on the event of a deleted `ct timeout`, for example after `nft flush ruleset`.
    onGap();
    this.#retry?.cancel();
    this.#retry = clock.timer("monitor", this.#retryMs, () => {
      this.start();
      onGap();
    });
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MS_MAX);
  }
}
