import type { Site } from "./site.ts";
import type { SiteHost } from "./site-host.ts";

/** Something that an operator does. */
export interface Action {
  /** Its frequency beside the others. */
  readonly weight: number;
  /** A seed leaves out whole topics, so that the others meet more often. An action without one is always drawn. */
  readonly topic?:
    | "names"
    | "scale"
    | "drain"
    | "outage"
    | "disk"
    | "files"
    | "move"
    | "snapshot"
    | "restore"
    | "repair"
    | "managers"
    | "choice"
    | "rejoin";
  /** The action concerns one host, and its step names it, as in `drain:n2`. */
  readonly isOnHost?: true;
  readonly isPossible?: (site: Site, host: SiteHost) => boolean;
  /** Rejects with CommandError if Weft refuses a command. */
  readonly run: (site: Site, host: SiteHost) => Promise<unknown>;
}

export type Actions = Readonly<Record<string, Action>>;

export function onHost(
  topic: NonNullable<Action["topic"]>,
  weight: number,
  isPossible: NonNullable<Action["isPossible"]>,
  run: Action["run"],
): Action {
  return { topic, weight, isOnHost: true, isPossible, run };
}
