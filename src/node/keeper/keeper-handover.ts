/**
 * Replaces a running keeper without releasing a port. The old one starts the new one, passes its bound sockets to it,
 * and exits when the new one is up.
 *
 *    old            new
 *     ── spawn ────▶      (an IPC channel; HANDOVER_ENV is set)
 *     ◀──── ready ──
 *     ── port … ───▶      (a message for each socket of TCP and UDP)
 *     ── over ─────▶      (the old one has released the lock and accepts no more calls)
 *     ◀──── up ─────      (both unix sockets belong to the new one)
 */

import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:dgram";
import type { Server } from "node:net";
import { SystemError } from "../../base/errors.ts";
import { anyObject, decode } from "./json-fields.ts";
import { decodePort } from "./keeper-state.ts";
import type { PortSocket } from "./ports/binder.ts";
import type { ReservedSocket } from "./ports/port-reserver.ts";

/** Set for a keeper that is started to take over. */
export const HANDOVER_ENV = "WEFT_KEEPER_HANDOVER";

/** Time limit for each step of the new keeper. */
const STEP_TIMEOUT_MS = 15_000;

/** The new keeper, seen from the old one. */
export class Successor {
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#child = child;
  }

  /** Starts it and resolves when it can take sockets. Both write to the same log. */
  static async start(command: readonly string[]): Promise<Successor> {
    const [program = "", ...args] = command;
    const child = spawn(program, args, {
      cwd: "/",
      detached: true,
      env: { ...process.env, [HANDOVER_ENV]: "1" },
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    const successor = new Successor(child);
    await successor.#step("ready");
    return successor;
  }

  async pass(reserved: readonly ReservedSocket[]): Promise<void> {
    for (const { request, socket } of reserved)
      await this.#send({ kind: "port", ...request }, socket);
  }

  /** Resolves when the new keeper is up and independent. */
  async finish(): Promise<void> {
    const up = this.#step("up");
    await this.#send({ kind: "over" });
    await up;
    this.#child.disconnect();
    this.#child.unref();
  }

  abandon(): void {
    this.#child.kill("SIGKILL");
  }

  #send(message: object, socket?: PortSocket): Promise<void> {
    return new Promise((resolve, reject) => {
      const sent = (error: Error | null) => (error === null ? resolve() : reject(error));
      this.#child.send(message, socket as Server | Socket, { keepOpen: true }, sent);
    });
  }

  #step(kind: "ready" | "up"): Promise<void> {
    const child = this.#child;
    return new Promise((resolve, reject) => {
      const fail = (why: string) => {
        settle();
        this.abandon();
        reject(new SystemError(`the new keeper did not take over: ${why}`));
      };
      const onMessage = (message: unknown) => {
        if (decode(anyObject, message, "a message")["kind"] !== kind) return;
        settle();
        resolve();
      };
      const onExit = (code: number | null) => fail(`it ended (exit status ${code})`);
      const onError = (error: Error) => fail(error.message);
      const timer = setTimeout(() => fail(`not ${kind} in time`), STEP_TIMEOUT_MS);
      const settle = () => {
        clearTimeout(timer);
        child.off("message", onMessage).off("exit", onExit).off("error", onError);
      };
      child.on("message", onMessage).on("exit", onExit).on("error", onError);
    });
  }
}

/** The old keeper, seen from the new one. */
export class Predecessor {
  readonly #send: (message: object) => void;

  private constructor(send: (message: object) => void) {
    this.#send = send;
  }

  /** Undefined if this process was not started to take over. */
  static find(): Predecessor | undefined {
    if (process.env[HANDOVER_ENV] === undefined || process.send === undefined) return undefined;
    delete process.env[HANDOVER_ENV];
    return new Predecessor(process.send.bind(process));
  }

  /**
   * Calls `adopt` with each socket that arrives. Resolves when the old keeper has released everything else.
   */
  async take(adopt: (reserved: ReservedSocket) => void): Promise<void> {
    const over = new Promise<void>((resolve, reject) => {
      const gone = () =>
        reject(new SystemError("the old keeper exited before the handover was complete"));
      process.once("disconnect", gone);
      process.on("message", (message: unknown, socket: unknown) => {
        const object = decode(anyObject, message, "a message");
        if (object["kind"] === "port") {
          adopt({ request: decodePort(object), socket: socket as PortSocket });
        } else if (object["kind"] === "over") {
          process.off("disconnect", gone);
          resolve();
        }
      });
    });
    this.#send({ kind: "ready" });
    await over;
  }

  up(): void {
    this.#send({ kind: "up" });
  }
}
