/** Decides which messages the present problems and releases cause. Pure. README.md has the rules. */
import type {
  AlertEvent,
  AlertState,
  Episode,
  FailedRelease,
  Problem,
} from "../store/records/alert-records.ts";
import { alertMessage } from "./alert-text.ts";

const MINUTE_MS = 60_000;
/** The time that a problem must last before it is posted. */
export const LASTING_MS = 2 * MINUTE_MS;
/** The time that a problem must be absent before it has ended. A shorter absence does not interrupt it. */
export const QUIET_MS = MINUTE_MS;
/** Each return of a problem multiplies that time by this. */
const QUIET_FACTOR = 5;
/** The limit of that time. An ended problem is remembered for as long. */
const QUIET_MS_MAX = 60 * MINUTE_MS;
/** The pause between two messages about problems. */
const PAUSE_MS = MINUTE_MS;
/** The number of problems that are followed at once, because the state is one object of the store. Further ones wait. */
const EPISODES_MAX = 1_000;
/** The number of waiting messages. Beyond it, the oldest one is dropped. */
export const OUTBOX_MAX = 20;

/** The cluster at one moment. */
export interface Sighting {
  readonly cluster: string;
  /** The present problems. The worst of each subject comes first. */
  readonly problems: readonly Problem[];
  /** The kept releases that have failed since the receiver was set, by a key that no later release has. */
  readonly releases: ReadonlyMap<string, FailedRelease>;
}

export function firstState(sinceMs: number): AlertState {
  return { sinceMs, episodes: [], releases: [], outbox: [] };
}

export function alertStep(state: AlertState, sighting: Sighting, nowMs: number): AlertState {
  const present = new Map(sighting.problems.toReversed().map((each) => [keyOf(each), each]));
  const followed = follow(state.episodes, sighting.problems, present, nowMs);
  const eventOf = (episode: Episode, share: number) =>
    dueEvent(episode, present.get(keyOf(episode.problem)), nowMs, share);
  // A clock that was set back must not stop the messages.
  const isPaused = Math.abs(nowMs - (state.postedMs ?? -Infinity)) < PAUSE_MS;
  const isDue = !isPaused && followed.some((episode) => eventOf(episode, 1));
  // The problems of one failure begin and end within seconds, so those that are half due join the message.
  const changes = followed.map((episode) => (isDue ? eventOf(episode, 1 / 2) : undefined));
  const events: readonly AlertEvent[] = [
    ...[...sighting.releases]
      .filter(([key]) => !state.releases.includes(key))
      .map(([, release]) => ({ event: "release-failed", ...release }) as const),
    ...changes.flatMap((change) => change?.event ?? []),
  ];
  const messages = events.length === 0 ? [] : [alertMessage(sighting.cluster, events, nowMs)];
  return {
    ...state,
    episodes: followed.map((episode, at) => changes[at]?.episode ?? episode),
    releases: [...sighting.releases.keys()],
    outbox: [...state.outbox, ...messages].slice(-OUTBOX_MAX),
    ...(isDue && { postedMs: nowMs }),
  };
}

/** Identifies a problem without its text, which can change while it lasts, as with a count of failures. */
function keyOf({ about, name, kind }: Problem): string {
  return `${about} ${kind} ${name}`;
}

/** The episodes after a sighting. An episode changes only when its problem comes or goes, so a steady cluster causes no write. */
function follow(
  episodes: readonly Episode[],
  problems: readonly Problem[],
  present: ReadonlyMap<string, Problem>,
  nowMs: number,
): readonly Episode[] {
  const next = new Map<string, Episode>();
  for (const episode of episodes) {
    const key = keyOf(episode.problem);
    const { absentSinceMs = nowMs, ...seen } = episode;
    const isInterrupted = !episode.isPosted && nowMs - absentSinceMs >= QUIET_MS;
    if (present.has(key)) next.set(key, isInterrupted ? { ...seen, sinceMs: nowMs } : seen);
    else if (!isInterrupted || (episode.ends > 0 && nowMs - absentSinceMs < QUIET_MS_MAX))
      next.set(key, { ...seen, absentSinceMs });
  }
  for (const problem of problems) {
    if (next.size >= EPISODES_MAX) break;
    next.getOrInsert(keyOf(problem), { problem, sinceMs: nowMs, isPosted: false, ends: 0 });
  }
  return [...next.values()];
}

/** The episode's event after this share of its waiting time, and the episode after that event. */
function dueEvent(
  episode: Episode,
  present: Problem | undefined,
  nowMs: number,
  share: number,
): { readonly event: AlertEvent; readonly episode: Episode } | undefined {
  const { problem, sinceMs, absentSinceMs = nowMs, isPosted, ends } = episode;
  const since = new Date(sinceMs).toISOString();
  if (present !== undefined) {
    const isWorse = problem.severity === "warning" && present.severity === "failing";
    if (isPosted ? !isWorse : nowMs - sinceMs < share * LASTING_MS) return undefined;
    return {
      event: { event: "problem", since, ...present },
      episode: { ...episode, problem: present, isPosted: true },
    };
  }
  const quietMs = Math.min(QUIET_MS * QUIET_FACTOR ** ends, QUIET_MS_MAX);
  if (!isPosted || nowMs - absentSinceMs < share * quietMs) return undefined;
  return {
    event: { event: "ended", since, ...problem },
    episode: { problem, sinceMs: nowMs, absentSinceMs: nowMs, isPosted: false, ends: ends + 1 },
  };
}
