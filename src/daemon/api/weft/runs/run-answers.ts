/** The answers of `/weft/runs`, which `weft run` reads. */

export interface RunAnswer {
  /** The task's ID, which also names its container. */
  readonly ID: string;
  readonly Warnings: readonly string[];
}

export interface RunStateAnswer {
  readonly State: "preparing" | "prepared" | "started" | "exited" | "failed";
  /** The step that takes long, or the error. */
  readonly Message?: string;
  readonly ExitCode?: number;
}
