/** The answers of `/weft/volumes/moves`, and what their client has to know of the temporary tasks. */
import type { MovePhase } from "../../../../shared/cluster/objects.ts";

/** Both tasks have each volume below this directory. */
export const VOLUMES_PATH = "/volumes";
/** The receiver reaches the sender's directory at this port of its own loopback interface. */
export const RSYNC_PORT = 8730;
/** The name in the certificate that the client makes for each move. */
export const IDENTITY_NAME = "weft-move";

export interface VolumeMoveAnswer {
  readonly ID: string;
  readonly Phase: MovePhase;
  readonly Volumes: readonly string[];
  /** The names of the nodes. */
  readonly From: string;
  readonly To: string;
  /** The IDs of the two tasks with rsync. Empty until they exist. */
  readonly Sender: string;
  readonly Receiver: string;
  /** The tasks that use the volumes, as "db.1". */
  readonly Tasks: readonly string[];
  /** The hosts' paths that these tasks write. They are not copied. */
  readonly BindMounts: readonly string[];
  /** What the next phase waits for. */
  readonly Awaited: readonly string[];
}

export interface MoveEndAnswer {
  readonly IsMoved: boolean;
}

/** A node's usable volumes. */
export interface MovableAnswer {
  /** Those that tasks follow. Each group moves together. */
  readonly Groups: readonly (readonly string[])[];
  readonly Others: readonly string[];
  /** One text for each bind mount with data, which no move copies. */
  readonly Problems?: readonly string[];
}
