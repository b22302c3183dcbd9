/**
 * Records the signals that the Engine sends to tasks, also while no daemon runs. A server that exits with 0 at its stop
 * signal looks like a finished program afterwards, and the Engine forgets its events when it stops.
 */

import type { IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import type { Clock } from "../../base/clock.ts";
import { type Json } from "../../base/data/decode.ts";
import { defined } from "../../base/data/defined.ts";
import { whole } from "../../base/data/every-field.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../base/disk/files.ts";
import { UnavailableError } from "../../base/errors.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { engineSocketOf } from "../../base/net/engine-socket.ts";
import { request } from "../../base/net/node-http.ts";
import { TASK_LABEL } from "../../shared/cluster/engine-labels.ts";
import {
  decode,
  list,
  object,
  objectOrEmpty,
  optionalFlag,
  optionalText,
  parseObject,
  text,
} from "./json-fields.ts";
import type { TaskSignal } from "./protocol.ts";

const FORMAT: FileFormat = { current: 1, since: "0.4.0", migrations: [] };

const signalList = object({
  signals: list(
    object({ taskID: text, containerID: optionalText, signal: text, isCommand: optionalFlag }),
  ),
});
const engineEvent = object({
  Actor: objectOrEmpty({
    ID: optionalText,
    Attributes: objectOrEmpty({ [TASK_LABEL]: optionalText, signal: optionalText }),
  }),
});
/** An entry ends with its container. If such events were missed, the oldest entries are dropped at this bound. */
const SIGNALS_MAX = 5_000;
/** The wait for the events that the Engine still has. */
const HISTORY_MS_MAX = 5_000;
const FILTERS = JSON.stringify({
  type: ["container"],
  event: ["kill", "destroy"],
  label: [TASK_LABEL],
});

export interface SignalLogComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly path: string;
}

export class SignalLog {
  readonly #components: SignalLogComponents;
  readonly #writer: Reconciler;
  readonly #stopping = new AbortController();
  #signals: readonly TaskSignal[] = [];
  #following: Promise<unknown> | undefined;
  /** The signals that the present Engine has sent while the keeper followed it. */
  #recent = new WeakSet<TaskSignal>();

  constructor(components: SignalLogComponents) {
    const { clock, log, path } = components;
    this.#components = components;
    this.#writer = new Reconciler({
      clock,
      pass: () =>
        replaceFile(path, JSON.stringify({ ...formatFields(FORMAT), signals: this.#signals })),
      onError: (error) => log.error("cannot save the signals of tasks", { path, error }),
    });
  }

  /** An unreadable file lists nothing. */
  load(): void {
    const { path, log } = this.#components;
    try {
      const text = readIfPresent(path);
      if (text !== undefined) this.#signals = decodeSignals(readFormatted(path, text, FORMAT));
    } catch (error) {
      log.warn("cannot read the signals of tasks", { path, error });
    }
  }

  /**
   * Follows this Engine until it stops, and resolves with all signals up to now. The keeper never connects by itself,
   * because that would start a stopped Engine.
   */
  async follow(engineSocket: string): Promise<readonly TaskSignal[]> {
    const { clock } = this.#components;
    const { signal } = this.#stopping;
    this.#following ??= this.#read(engineSocket, {}, signal).finally(() => {
      this.#following = undefined;
      this.#recent = new WeakSet();
    });
    const before = new Set(this.#signals);
    // An Engine that was killed stops its containers when it starts again.
    const until = (clock.now() / 1000).toFixed(3);
    const bounded = AbortSignal.any([signal, AbortSignal.timeout(HISTORY_MS_MAX)]);
    const hasAnswered = await this.#read(engineSocket, { until }, bounded);
    return this.#signals.map((one) =>
      hasAnswered && before.has(one) && this.#recent.has(one) ? { ...one, isCommand: true } : one,
    );
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#following;
    await this.#writer.idle();
    await this.#writer.stop();
  }

  /** Begins with the oldest event that the Engine has. Resolves with false after an error. */
  async #read(
    engineSocket: string,
    range: { until?: string },
    signal: AbortSignal,
  ): Promise<boolean> {
    const startedAt = this.#components.clock.now();
    try {
      const query = new URLSearchParams({ filters: FILTERS, since: "1", ...range });
      const input = await opened(
        engineSocketOf(engineSocket),
        `/events?${query.toString()}`,
        signal,
      );
      for await (const line of createInterface({ input, crlfDelay: Infinity })) {
        this.#note(parseObject(line, "an event of the Engine"), startedAt);
      }
      return true;
    } catch (error) {
      this.#components.log.debug("the Engine's events have ended", { error });
      return false;
    }
  }

  #note(event: Json, readSince: number): void {
    const { ID: containerID, Attributes } = decode(engineEvent, event).Actor;
    const { [TASK_LABEL]: taskID, signal } = Attributes;
    const own = this.#signals.filter(
      (each) => each.taskID === taskID && (each.containerID ?? containerID) === containerID,
    );
    if (event["Action"] === "destroy") {
      if (own.length > 0) this.#set(this.#signals.filter((each) => !own.includes(each)));
    } else if (taskID !== undefined && signal !== undefined) {
      const known = own.find((each) => each.signal === signal);
      const noted = known ?? { taskID, signal, ...defined({ containerID }) };
      if (known === undefined) this.#set([...this.#signals, noted].slice(-SIGNALS_MAX));
      if (Number(event["timeNano"]) / 1e6 >= readSince) this.#recent.add(noted);
    }
  }

  #set(signals: readonly TaskSignal[]): void {
    this.#signals = signals;
    this.#writer.markDirty();
  }
}

export function decodeSignals(body: Json): readonly TaskSignal[] {
  return decode(signalList, body).signals.map(({ isCommand, ...one }) =>
    whole<TaskSignal>()({ ...one, ...defined({ isCommand }) }),
  );
}

function opened(socketPath: string, path: string, signal: AbortSignal): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const onResponse = (response: IncomingMessage) => {
      if (response.statusCode === 200) return resolve(response);
      response.destroy();
      reject(new UnavailableError(`the Engine answers with status ${response.statusCode}`));
    };
    request({ socketPath, path, agent: false, signal }, onResponse).on("error", reject).end();
  });
}
