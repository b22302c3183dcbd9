/** A move as its command holds it. The managers end the move when the renewals stop. */
import { type Clock, delay } from "../../base/clock.ts";
import { ConflictError, NotFoundError, UnavailableError } from "../../base/errors.ts";
import type { MoveEndAnswer, VolumeMoveAnswer } from "../../daemon/api/weft/volumes/move-answer.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import type { MovePhase } from "../../shared/cluster/objects.ts";

export const MOVES_PATH = "/weft/volumes/moves";
const RENEW_MS = 5_000;
const POLL_MS = 200;
const ANSWER_MS_MAX = 15_000;
/** A request is repeated for this long, which outlasts an election. */
const SILENCE_MS_MAX = 45_000;
/** The command gives up on an image, a job, a stop or a start after this time. */
const WAIT_MS_MAX = 900_000;

export interface LeaseInit {
  readonly client: Pick<EngineClient, "call">;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Shows a state that the next one replaces. */
  readonly progress: (text: string) => void;
}

export class MoveLease {
  /** Aborted with the reason when the move cannot continue. */
  readonly signal: AbortSignal;
  readonly #ended = new AbortController();
  readonly #path: string;
  readonly #init: LeaseInit;

  constructor(id: string, init: LeaseInit) {
    this.#path = `${MOVES_PATH}/${id}`;
    this.#init = init;
    this.signal = AbortSignal.any([init.signal, this.#ended.signal]);
    this.#renew().catch((error: unknown) => this.#ended.abort(error));
  }

  async enter(phase: MovePhase): Promise<VolumeMoveAnswer> {
    for (;;) {
      this.signal.throwIfAborted();
      const move = await this.#ask<VolumeMoveAnswer>("POST", phase);
      if (move.Phase === phase) return move;
      await this.completed(move.Phase);
    }
  }

  /** Resolves when nothing is awaited in this phase. */
  async completed(phase: MovePhase): Promise<VolumeMoveAnswer> {
    const { clock, progress } = this.#init;
    const untilMs = clock.monotonic() + WAIT_MS_MAX;
    for (;;) {
      await delay(clock, "volume move", POLL_MS, this.signal);
      const move = await this.#ask<VolumeMoveAnswer>("GET");
      if (move.Phase === phase && move.Awaited.length === 0) return move;
      const [awaited = "the leader"] = move.Awaited;
      if (clock.monotonic() > untilMs)
        throw new UnavailableError(`the wait for ${awaited} takes too long`);
      progress(`waiting for ${awaited}`);
    }
  }

  /** Resolves with whether the target has the usable copy. Undefined if no leader answers. */
  async end(): Promise<boolean | undefined> {
    this.#ended.abort();
    return (await this.#ask<MoveEndAnswer>("DELETE").catch(() => undefined))?.IsMoved;
  }

  async #renew(): Promise<void> {
    for (;;) {
      await delay(this.#init.clock, "volume move", RENEW_MS, this.signal);
      await this.#ask("POST");
    }
  }

  /** Each request has the same effect when it is repeated. */
  async #ask<Answer>(method: "GET" | "POST" | "DELETE", phase?: MovePhase): Promise<Answer> {
    const { client, clock } = this.#init;
    const untilMs = clock.monotonic() + SILENCE_MS_MAX;
    for (;;) {
      try {
        return (await client.call(method, this.#path, {
          query: { phase },
          timeoutMs: ANSWER_MS_MAX,
        })) as Answer;
      } catch (error) {
        const isRefusal = error instanceof ConflictError || error instanceof NotFoundError;
        if (isRefusal || clock.monotonic() > untilMs) throw error;
        await delay(
          clock,
          "volume move",
          5 * POLL_MS,
          method === "DELETE" ? undefined : this.signal,
        );
      }
    }
  }
}
