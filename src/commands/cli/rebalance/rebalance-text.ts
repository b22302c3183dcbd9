/** The output of `weft rebalance`. Pure. */
import type {
  MoveAnswer,
  RebalanceAnswer,
} from "../../../daemon/api/weft/services/rebalance-answer.ts";
import { align } from "../reports/mesh-table.ts";

export function describePlan({ Moves, Staying }: RebalanceAnswer): readonly string[] {
  const rows = Moves.map(({ Task, From, To }) => [Task, From, To]);
  return [
    ...(rows.length === 0 ? ["No task moves."] : align([["TASK", "FROM", "TO"], ...rows])),
    ...Staying.map(({ Service, Reason }) => `${Service} stays: ${Reason}`),
  ];
}

export function hasMoveEnded({ State }: MoveAnswer): boolean {
  return State !== "planned" && State !== "moving";
}

export function describeResult({ Task, From, To, State, Reason }: MoveAnswer): string {
  if (State === "moved") return `${Task} moved from ${From} to ${To}`;
  return `${Task} did not move to ${To}: ${Reason}`;
}
