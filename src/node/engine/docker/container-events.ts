/**
 * Events of tasks' containers, of plugins, of volumes and of the Engine itself, from the Engine's `/events`. A reader that returns continues where the last
 * one ended: the Engine keeps its latest 256 events and replays those since a given nanosecond. The newest known event is
 * among them and is left out, since it would count twice. The caller's next list() finds what a restarted Engine has
 * forgotten.
 */
import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import { type DockerEvent, decodeEvent } from "../../../shared/docker/engine-objects.ts";
import type { EngineEvent } from "../engine.ts";
import type { CallInit, EngineClient } from "./engine-client.ts";
import { ENGINE_EVENTS, effectOf, FOLLOWED_ACTIONS } from "./engine-reports.ts";
import { isAnonymous } from "./engine-volumes.ts";
import { jsonLines } from "./json-lines.ts";

/** Without a filter for the tasks' label, which plugins lack. The last actions are those of plugins and of the Engine. */
const FILTERS = JSON.stringify({
  type: ["container", "plugin", "daemon", "volume"],
  event: [...new Set([...FOLLOWED_ACTIONS, "enable", "disable", "remove", "reload"])],
});
/** JSON.parse rounds the Engine's nanoseconds to multiples of 256, upwards too. */
const ROUNDING_NANOSECONDS = 256n;
/** An Engine that does not answer within this has many events. */
const MISSED_MS_MAX = 5_000;

export class ContainerEvents {
  readonly #client: EngineClient;
  readonly #clock: Clock;
  /** The time of the newest event in nanoseconds since 1970. */
  #since: bigint;
  /** That event's text. */
  #newest = "";
  #pluginChanges = 0;
  #readings = 0;
  /** Whether the Engine reports events now. */
  #isFollowed = false;

  constructor(client: EngineClient, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
    this.#since = BigInt(Math.floor(clock.now())) * 1_000_000n;
  }

  /** Differs after plugins may have changed. Undefined while the events have no reader. */
  get pluginChanges(): number | undefined {
    return this.#isFollowed ? this.#pluginChanges : undefined;
  }

  /** Differs after the Engine may have restarted. Undefined while the events are not read. */
  get reading(): number | undefined {
    return this.#isFollowed ? this.#readings : undefined;
  }

  async *read(signal: AbortSignal): AsyncIterable<EngineEvent> {
    this.#readings += 1;
    this.#pluginChanges += 1;
    this.#isFollowed = true;
    try {
      yield* this.#read({ signal });
    } finally {
      this.#isFollowed = false;
    }
    if (!signal.aborted) throw new UnavailableError("the Docker Engine ended its events");
  }

  /** Missed events. With an end time in the past, the Engine closes the stream after them. */
  async missed(): Promise<readonly EngineEvent[]> {
    const now = BigInt(Math.floor(this.#clock.now())) * 1_000_000n;
    // The Engine refuses a range that ends before it begins, as after a clock was set back.
    const until = secondsText(now > this.#since ? now : this.#since);
    const signal = AbortSignal.timeout(MISSED_MS_MAX);
    const missed: EngineEvent[] = [];
    for await (const event of this.#read({ signal, query: { until } })) missed.push(event);
    return missed;
  }

  async *#read({ signal, query }: Pick<CallInit, "signal" | "query">): AsyncIterable<EngineEvent> {
    const since = secondsText(this.#since - ROUNDING_NANOSECONDS);
    const answer = await this.#client.stream("GET", "/events", {
      query: { ...query, filters: FILTERS, since },
      ...defined({ signal }),
    });
    for await (const json of jsonLines(answer)) {
      const line = decodeEvent(json);
      if (line.Type === "plugin") this.#pluginChanges += 1;
      const at = BigInt(line.timeNano ?? 0);
      const event = eventOf(line);
      const name = `${at} ${event?.kind} ${line.Actor.ID}`;
      if (name === this.#newest) continue;
      if (at > this.#since) [this.#since, this.#newest] = [at, name];
      if (event !== undefined) yield event;
    }
  }
}

function secondsText(nanoseconds: bigint): string {
  const fraction = String(nanoseconds % 1_000_000_000n).padStart(9, "0");
  return `${nanoseconds / 1_000_000_000n}.${fraction}`;
}

function eventOf({ Type, Action, Actor }: DockerEvent): EngineEvent | undefined {
  if (Type === "daemon") return { kind: "reload" };
  if (Type === "volume") {
    const kind = isAnonymous(Actor.ID ?? "") ? undefined : effectOf(ENGINE_EVENTS.volume, Action);
    return kind && { kind };
  }
  if (Type !== "container") return undefined;
  const { [TASK_LABEL]: taskID, signal } = Actor.Attributes;
  const [containerID, kind] = [Actor.ID, effectOf(ENGINE_EVENTS.container, Action)];
  if (taskID === undefined || containerID === undefined || kind === undefined) return undefined;
  return { taskID, containerID, kind, ...defined({ signal }) };
}
