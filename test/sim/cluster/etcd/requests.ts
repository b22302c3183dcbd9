/** Sends a member's commands through the log, and waits until the member has applied them. */
import { currentProcess } from "../world/process.ts";
import type { Command, State } from "./commands.ts";
import { Refusal, TIMED_OUT } from "./errors.ts";
import type { Replica } from "./replica.ts";
import type { Committed, SharedLog } from "./shared-log.ts";

/** etcd's own limit is this time and two election timeouts. The command may still be committed afterwards. */
const REQUEST_MS = 5_000;
/** etcd repeats only the confirmation of a read. */
const READ_AGAIN_MS = 500;
const LEADER_POLL_MS = 10;

export interface Caller {
  readonly cancelled: boolean;
}

export class Requests {
  readonly #process = currentProcess();
  readonly #log: SharedLog;
  readonly #replica: Replica;
  readonly #limitMs: number;
  /** By the command's position in the log. */
  readonly #waiting = new Map<number, (state: State) => void>();

  constructor(log: SharedLog, replica: Replica, electionMs: number) {
    this.#limitMs = REQUEST_MS + 2 * electionMs;
    this.#log = log;
    this.#replica = replica;
  }

  /** Resolves with the state after the command. Rejects with a Refusal. */
  async commit(command: Command, caller: Caller = { cancelled: false }): Promise<State> {
    const position = this.#log.commands.push(command) - 1;
    const { promise, resolve, reject } = Promise.withResolvers<State>();
    const late = this.#process.post(this.#limitMs, () => reject(TIMED_OUT));
    const send = () => {
      if (caller.cancelled || !this.#waiting.has(position)) return;
      const hasLeader = this.#replica.leaderID !== 0;
      const isRead = command.kind === "nothing";
      try {
        if (hasLeader) this.#replica.propose(position);
      } catch (error) {
        if (!isRead) reject(error);
      }
      if (!hasLeader || isRead)
        this.#process.post(hasLeader ? READ_AGAIN_MS : LEADER_POLL_MS, send);
    };
    this.#waiting.set(position, resolve);
    send();
    try {
      const state = await promise;
      if (state.answer instanceof Refusal) throw state.answer;
      return state;
    } finally {
      late.cancel();
      this.#waiting.delete(position);
    }
  }

  onApplied({ entry, state }: Committed): void {
    this.#waiting.get(entry.command)?.(state);
  }
}
