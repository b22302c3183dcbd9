/** Makes the connections to a daemon over SSH, and decides when to log in again. */
import type { Duplex } from "node:stream";
import { type Clock, delay } from "../../../base/clock.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { greet } from "./greeting.ts";
import type { SshLogin } from "./ssh-login.ts";
import { isLoginRefused, isSessionRefused, loginProblem, sessionProblem } from "./ssh-problems.ts";
import type { SshTarget } from "./ssh-target.ts";

/** `ufw limit` refuses the sixth login within 30 s, and each further attempt renews its ban. */
const PAUSE_AFTER_FAILURE_MS = 30_000;
/** A login that ends sooner than this is replaced only then. */
const LOGIN_PERIOD_MS_MIN = 10_000;
/** A connection waits this long for one of sshd's MaxSessions or for a new login, and then fails. */
const FREE_SESSION_MS_MAX = 60_000;
const FREE_SESSION_PAUSE_MS = 500;

export interface SshDialerInit {
  /** For messages. */
  readonly name: string;
  readonly target: SshTarget;
  readonly login: Pick<SshLogin, "isOpen" | "open" | "forward" | "session">;
  readonly clock: Clock;
}

export class SshDialer {
  readonly #init: SshDialerInit;
  /** The login that is being made or checked. */
  #pending: Promise<void> | undefined;
  #last: { readonly nextAt: number; readonly problem?: string } | undefined;

  constructor(init: SshDialerInit) {
    this.#init = init;
  }

  async dial(signal: AbortSignal): Promise<Duplex> {
    const { name, target, login, clock } = this.#init;
    const endAt = clock.monotonic() + FREE_SESSION_MS_MAX;
    for (;;) {
      await this.#logIn();
      let greeting = await greet(login.forward());
      // The host forbids forwarding, or the daemon is out of reach. A session works in the first case, and explains the second.
      if (greeting.kind === "closed") greeting = await greet(login.session());
      if (greeting.kind === "weft") return greeting.connection;
      const mayPass = isSessionRefused(greeting) || !(await login.isOpen());
      if (!mayPass || clock.monotonic() >= endAt)
        throw new UnavailableError(`${name}: ${sessionProblem(target, greeting)}`);
      await delay(clock, "free SSH session", FREE_SESSION_PAUSE_MS, signal);
    }
  }

  #logIn(): Promise<void> {
    this.#pending ??= this.#openUnlessOpen().finally(() => (this.#pending = undefined));
    return this.#pending;
  }

  async #openUnlessOpen(): Promise<void> {
    const { name, target, login, clock } = this.#init;
    if (await login.isOpen()) return;
    const pauseMs = (this.#last?.nextAt ?? 0) - clock.monotonic();
    if (this.#last !== undefined && pauseMs > 0) {
      if (this.#last.problem !== undefined) throw new UnavailableError(this.#last.problem);
      await delay(clock, "next SSH login", pauseMs);
    }
    const printed = await login.open();
    if (printed === undefined) {
      this.#last = { nextAt: clock.monotonic() + LOGIN_PERIOD_MS_MIN };
      return;
    }
    const problem = `${name}: ${loginProblem(target, printed)}`;
    // fail2ban counts refused keys for ten minutes, and waiting changes no key.
    const nextAt = isLoginRefused(printed) ? Infinity : clock.monotonic() + PAUSE_AFTER_FAILURE_MS;
    this.#last = { nextAt, problem };
    throw new UnavailableError(problem);
  }
}
