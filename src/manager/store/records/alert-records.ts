/** The receivers of `weft notify`, and what they have got. Each record is a hidden secret. */
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const SETTINGS = `${HIDDEN_PREFIX}notify`;
const STATE = `${HIDDEN_PREFIX}alerts`;

/** The URLs of `weft notify`. Writer: api. */
export interface NotifySettings {
  readonly receiver?: {
    readonly url: string;
    /** The time at which it was set. It gets no release that has failed before. */
    readonly sinceMs: number;
  };
  readonly heartbeat?: string;
}

/** The followed problems and the unsent messages. Writer: the leader's notifier. Times are milliseconds since 1970. */
export interface AlertState {
  /** The time at which the receiver was set. Another receiver begins with a new state. */
  readonly sinceMs: number;
  readonly episodes: readonly Episode[];
  /** The keys of the failed releases that have a message. */
  readonly releases: readonly string[];
  /** The time of the last message about problems. */
  readonly postedMs?: number;
  /** The messages that the receiver has yet to accept. The oldest comes first. */
  readonly outbox: readonly Message[];
}

/** One problem, from its first sighting until it is forgotten. */
export interface Episode {
  readonly problem: Problem;
  readonly sinceMs: number;
  /** The time since which the problem has not been seen. Absent while it lasts. */
  readonly absentSinceMs?: number;
  /** Whether the receiver knows of it, with the severity in `problem`. */
  readonly isPosted: boolean;
  /** How often it has had a message about its end. */
  readonly ends: number;
}

/** A problem of `weft why`, in words that are safe to send. */
export interface Problem {
  readonly about: "cluster" | "node" | "service";
  readonly name: string;
  readonly kind: string;
  readonly severity: "failing" | "warning";
  readonly text: string;
}

export interface FailedRelease {
  readonly stack: string;
  readonly release: number;
  readonly service: string;
  readonly user: string;
  readonly undone: boolean;
}

export type AlertEvent =
  | ({ readonly event: "problem" | "ended"; readonly since: string } & Problem)
  | ({ readonly event: "release-failed" } & FailedRelease)
  | { readonly event: "test" };

/** A request's body. Slack, Mattermost and Discord give no other meaning to its fields. */
export interface Message {
  readonly text: string;
  readonly cluster: string;
  readonly time: string;
  readonly events: readonly AlertEvent[];
}

export function notifySettingsIn(snapshot: Snapshot): NotifySettings {
  const secret = snapshot.get("secret", recordID(SETTINGS));
  return secret === undefined ? {} : contentOf(secret);
}

/** Stores the settings. Without a receiver, the state ends too. */
export function putNotifySettings(tx: Transaction, settings: NotifySettings): void {
  putRecord(tx, SETTINGS, settings);
  if (settings.receiver === undefined) tx.delete("secret", recordID(STATE));
}

export function alertStateIn(snapshot: Snapshot): AlertState | undefined {
  const secret = snapshot.get("secret", recordID(STATE));
  return secret && (contentOf(secret) as AlertState);
}

export function putAlertState(tx: Transaction, state: AlertState): void {
  putRecord(tx, STATE, state);
}
