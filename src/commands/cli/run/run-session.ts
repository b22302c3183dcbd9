/** Connects this process with the task of `weft run`, from its preparation to its removal. */
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import type { RunStateAnswer } from "../../../daemon/api/weft/runs/run-answers.ts";
import { demultiplex } from "../../../node/engine/docker/log-frames.ts";
import { askDaemon, upgradeAtDaemon } from "../ask-daemon.ts";

/** Docker's status for a failure of `docker run` itself. */
export const NOT_RUN = 125;
const INTERRUPTED = 130;
/** The leader ends the task after a minute without a question, so a longer wait is useless. */
const ANSWER_MS_MAX = 60_000;
/** The leader is only told of the end, and also notices it by itself. */
const END_MS_MAX = 2_000;
/** The longest time that a timer takes. */
const TIMER_MS_MAX = 2 ** 31 - 1;
/** The Engine resizes only a running container. */
const RESIZE_AGAIN_MS = 20;
const RESIZE_ATTEMPTS_MAX = 100;
/** A program that still runs this long after Ctrl-C may ignore the signal, as a first process does by default. */
const HINT_MS = 1_000;

export function say(text: string): void {
  process.stderr.write(`weft run: ${text.split("\n").map(plainText).join("\n  ")}\n`);
}

export class RunSession {
  readonly #host: string | undefined;
  readonly #taskID: string;
  readonly #hasTerminal: boolean;
  readonly #prepared = Promise.withResolvers<void>();
  readonly #exited = Promise.withResolvers<number>();
  /** Settles if the run ends before its command does. */
  readonly #cut = Promise.withResolvers<number>();
  #connection: Duplex | undefined;
  #isRunning = false;
  #hasOutput = false;
  #wasInterrupted = false;
  #isOver = false;

  constructor(host: string | undefined, taskID: string, hasTerminal: boolean) {
    this.#host = host;
    this.#taskID = taskID;
    this.#hasTerminal = hasTerminal;
  }

  /** Resolves with the exit status when all output is written. */
  async finish(): Promise<number> {
    const onInterrupt = () => this.#interrupt();
    process.on("SIGINT", onInterrupt);
    this.#watch().catch(this.#cut.reject);
    try {
      return await Promise.race([this.#cut.promise, this.#converse()]);
    } catch (error) {
      if (this.#connection === undefined) throw error;
      throw new UnavailableError(
        `${messageOf(error)}. The task is stopped, and its input or output may be incomplete`,
        { cause: error },
      );
    } finally {
      this.#isOver = true;
      process.off("SIGINT", onInterrupt);
      this.#detach();
      await this.#post(`/weft/runs/${this.#taskID}/end`, END_MS_MAX).catch(() => {});
    }
  }

  /** Each question also renews the task's lease, so they continue while a slow reader takes the last output. */
  async #watch(): Promise<void> {
    let last: RunStateAnswer | undefined;
    while (!this.#isOver) {
      const path = `/weft/runs/${this.#taskID}?known=${last?.State ?? ""}`;
      const answer = await askDaemon(this.#host, path, "GET", { timeoutMs: ANSWER_MS_MAX });
      if (!this.#isOver) this.#follow(answer as RunStateAnswer, last);
      last = answer as RunStateAnswer;
    }
  }

  #follow({ State, Message = "", ExitCode }: RunStateAnswer, last?: RunStateAnswer): void {
    this.#isRunning = State === "started";
    switch (State) {
      case "preparing":
        // The node's report of the start can arrive after the program's first output.
        if (this.#hasOutput) return;
        if (Message !== "" && Message !== last?.Message) say(`the task ${Message}`);
        return;
      case "prepared":
        return this.#prepared.resolve();
      case "started":
        // A slow start can outlast the first attempts.
        if (this.#hasTerminal && last?.State !== State) void this.#resize();
        return;
      case "exited":
        return this.#exited.resolve(ExitCode ?? 0);
      case "failed":
        this.#detach();
        say(Message);
        this.#isOver = true;
        return this.#cut.resolve(ExitCode ?? NOT_RUN);
    }
  }

  async #converse(): Promise<number> {
    const container = `/containers/${this.#taskID}`;
    await this.#prepared.promise;
    const streams = "stream=1&stdin=1&stdout=1&stderr=1";
    const connection = await upgradeAtDaemon(this.#host, `${container}/attach?${streams}`);
    this.#connection = connection;
    await this.#post(`/weft/runs/${this.#taskID}/start`);
    if (this.#hasTerminal) {
      process.stdin.setRawMode(true);
      process.stdout.on("resize", () => void this.#resize());
      void this.#resize();
    }
    // An input that cannot be read, such as a directory, counts as empty.
    process.stdin.on("error", () => connection.end()).pipe(connection);
    await this.#print(connection);
    this.#detach();
    // A cut stream ends like a complete one. The manager knows the difference, and refuses this request after a cut.
    await this.#post(`${container}/wait`, TIMER_MS_MAX);
    return await this.#exited.promise;
  }

  async #print(connection: Duplex): Promise<void> {
    const chunks = connection as AsyncIterable<Uint8Array>;
    const pass = (stream: NodeJS.WriteStream, data: Uint8Array) => {
      this.#hasOutput = true;
      return write(stream, data);
    };
    if (this.#hasTerminal) for await (const data of chunks) await pass(process.stdout, data);
    else
      for await (const { stream, data } of demultiplex(chunks)) await pass(process[stream], data);
  }

  async #resize(): Promise<void> {
    for (let attempt = 0; attempt < RESIZE_ATTEMPTS_MAX && !this.#isOver; attempt++) {
      const { rows, columns } = process.stdout;
      const path = `/containers/${this.#taskID}/resize?h=${rows}&w=${columns}`;
      if (
        await this.#post(path).then(
          () => true,
          () => false,
        )
      )
        return;
      await sleep(RESIZE_AGAIN_MS);
    }
  }

  /** With a terminal, Ctrl-C is a byte of the input instead. */
  #interrupt(): void {
    if (this.#wasInterrupted || this.#connection === undefined)
      return this.#cut.resolve(INTERRUPTED);
    this.#wasInterrupted = true;
    this.#post(`/containers/${this.#taskID}/kill?signal=SIGINT`).then(
      () => setTimeout(() => this.#hint(), HINT_MS).unref(),
      // The container does not run yet, or has just ended.
      () => this.#cut.resolve(INTERRUPTED),
    );
  }

  #hint(): void {
    if (this.#isRunning && !this.#isOver) say("press Ctrl-C again to stop the task");
  }

  #detach(): void {
    if (this.#connection === undefined) return;
    if (this.#hasTerminal) process.stdin.setRawMode(false);
    // Destroying it could close descriptor 0, and libuv aborts when a socket has that number.
    process.stdin.unpipe(this.#connection).pause();
    this.#connection.destroy();
  }

  async #post(path: string, timeoutMs = ANSWER_MS_MAX): Promise<void> {
    await askDaemon(this.#host, path, "POST", { timeoutMs });
  }
}

/** Resolves when the system has the data, so that a slow reader slows the task down and an exit loses nothing. */
function write(stream: NodeJS.WriteStream, data: Uint8Array): Promise<unknown> {
  return new Promise((resolve) => stream.write(data, resolve));
}
