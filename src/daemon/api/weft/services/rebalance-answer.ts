/** The answer of all paths below `/weft/rebalance`. */

export interface RebalanceAnswer {
  /** Empty in a dry run, and if no task has to move. */
  readonly ID: string;
  /** In the order in which they are made. */
  readonly Moves: readonly MoveAnswer[];
  /** Services that keep tasks on fuller nodes. Only the answer with a new plan has them. */
  readonly Staying: readonly { readonly Service: string; readonly Reason: string }[];
}

export interface MoveAnswer {
  /** As "web.1". */
  readonly Task: string;
  /** The names of the nodes. */
  readonly From: string;
  readonly To: string;
  readonly State: "planned" | "moving" | "moved" | "failed" | "skipped";
  /** Set if the move has failed or was skipped. */
  readonly Reason?: string;
}
