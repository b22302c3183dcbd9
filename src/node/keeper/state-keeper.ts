/**
 * Holds the keeper's state. Changes are made one at a time and reach the disk before they count. Changes that are made
 * during a write share the next one, since a host that boots starts all its containers together.
 *
 * While the disk is full or read-only, the keeper continues with the state in memory, and tries again to write it. After a
 * crash the daemon repeats what the file lacks.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import { DiskRefusedError } from "../../base/disk/files.ts";
import { UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import { EMPTY_STATE, type KeeperState } from "./keeper-state.ts";
import type { StateFile } from "./state-file.ts";

/** A disk that refused a write is tried again after this. */
const SAVE_RETRY_MS = 5_000;

/** Another keeper has taken over. The caller repeats its request, which that keeper answers. */
export class HandedOverError extends UnavailableError {
  constructor() {
    super("another keeper has taken over");
  }
}

export interface StateKeeperComponents {
  readonly file: Pick<StateFile, "load" | "save">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly onChange: (before: KeeperState, after: KeeperState) => void;
}

export class StateKeeper {
  readonly #components: StateKeeperComponents;
  readonly #changes = new Serial();
  readonly #writes = new Serial();
  #state = EMPTY_STATE;
  /** The state with changes that are not written yet. */
  #next = EMPTY_STATE;
  /** The next write, which includes all changes until it begins. Undefined once it has begun. */
  #nextWrite: Promise<void> | undefined;
  /** The error of a failed write. The changes in the next write build on its state, so they fail too. */
  #failure: unknown;
  #handedOver = false;
  /** The disk has an older state. */
  #unsaved = false;
  #retry: Timer | undefined;

  constructor(components: StateKeeperComponents) {
    this.#components = components;
  }

  get current(): KeeperState {
    return this.#state;
  }

  async load(): Promise<void> {
    this.#state = await this.#components.file.load();
    this.#next = this.#state;
  }

  /** `work` gets the state with all earlier changes. Resolves when its own change is on the disk. */
  async change<T>(
    work: (state: KeeperState) => Promise<{ readonly state: KeeperState; readonly value: T }>,
  ): Promise<T> {
    const { value, written } = await this.#changes.run(async () => {
      if (this.#handedOver) throw new HandedOverError();
      const before = this.#next;
      const { state, value } = await work(before);
      if (state === before) return { value, written: this.#writes.idle() };
      // A write failed meanwhile, and took back the state that this change builds on.
      if (this.#next !== before) throw new UnavailableError("the keeper's state is not written");
      this.#next = state;
      return { value, written: this.#write() };
    });
    await written;
    return value;
  }

  /**
   * Nothing changes while `work` runs. If it succeeds, the state belongs to another keeper and never changes here again.
   * That keeper reads it from the disk, so this fails while the disk refuses writes.
   */
  handOver(work: () => Promise<void>): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#handedOver) throw new HandedOverError();
      await this.#writes.idle();
      if (this.#unsaved) await this.#save(this.#state);
      await work();
      this.#handedOver = true;
    });
  }

  /** Resolves when all changes are made. A state that is not on the disk is tried once more. */
  async stop(): Promise<void> {
    this.#retry?.cancel();
    await this.#changes.idle();
    await this.#writes.run(() => this.#saveAgain());
    this.#retry?.cancel();
  }

  #write(): Promise<void> {
    this.#nextWrite ??= this.#writes.run(async () => {
      this.#nextWrite = undefined;
      const [state, failure] = [this.#next, this.#failure];
      this.#failure = undefined;
      try {
        if (failure !== undefined) throw failure;
        await this.#saveOrRetryLater(state);
      } catch (error) {
        this.#next = this.#state;
        if (this.#nextWrite !== undefined) this.#failure = error;
        throw error;
      }
      const before = this.#state;
      this.#state = state;
      this.#components.onChange(before, state);
    });
    return this.#nextWrite;
  }

  async #saveAgain(): Promise<void> {
    if (this.#unsaved && !this.#handedOver) await this.#saveOrRetryLater(this.#state);
  }

  async #saveOrRetryLater(state: KeeperState): Promise<void> {
    const { clock, log } = this.#components;
    try {
      await this.#save(state);
    } catch (error) {
      if (!(error instanceof DiskRefusedError)) throw error;
      if (!this.#unsaved) {
        log.error("the keeper continues with a state that is not on the disk", { error });
      }
      this.#unsaved = true;
      this.#retry?.cancel();
      this.#retry = clock.timer("keeper.state.save", SAVE_RETRY_MS, () => {
        void this.#writes.run(() => this.#saveAgain());
      });
    }
  }

  async #save(state: KeeperState): Promise<void> {
    const { file, log } = this.#components;
    await file.save(state);
    if (this.#unsaved) log.info("the keeper's state is on disk again");
    this.#unsaved = false;
    this.#retry?.cancel();
  }
}
