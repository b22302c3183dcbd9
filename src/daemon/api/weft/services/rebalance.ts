/** `/weft/rebalance`: plans, starts, shows and stops the moves that spread running tasks again. */
import { ConflictError, UnavailableError } from "../../../../base/errors.ts";
import { inTurns } from "../../../../base/in-parts.ts";
import { nodeName } from "../../../../manager/causes/words.ts";
import { planMoves } from "../../../../manager/rebalancer/plan-moves.ts";
import { putRebalancing, startRebalancing } from "../../../../manager/rebalancer/rebalancer.ts";
import { whyServiceStays } from "../../../../manager/rebalancer/staying.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import { unfinishedRebalancing } from "../../../../manager/store/queries/rebalancing.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Rebalancing } from "../../../../shared/cluster/objects.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { findSuggestedService } from "../reports/why-scope.ts";
import type { MoveAnswer, RebalanceAnswer } from "./rebalance-answer.ts";

const NONE: Rebalancing = { id: "", moves: [], results: [] };

export function getRebalance({ context }: ApiCall): Answer {
  const snapshot = requireManager(context).store.view();
  return answerOf(snapshot, findCluster(snapshot)?.rebalancing ?? NONE);
}

export async function getRebalancePlan(call: ApiCall): Promise<Answer> {
  const { snapshot, moves, staying } = await plan(call);
  return answerOf(snapshot, { ...NONE, moves }, staying);
}

export async function postRebalance(call: ApiCall): Promise<Answer> {
  const { snapshot, moves, staying } = await plan(call);
  if (moves.length === 0) return answerOf(snapshot, NONE, staying);
  const { store } = requireManager(call.context);
  const started = await store.update((tx) => startRebalancing(tx, moves));
  if (started === undefined) throw underWay();
  return answerOf(snapshot, started, staying);
}

export async function postRebalanceStop({ context }: ApiCall): Promise<Answer> {
  return await requireManager(context).store.update((tx) => {
    const rebalancing = unfinishedRebalancing(tx);
    if (rebalancing !== undefined) putRebalancing(tx, { ...rebalancing, isStopped: true });
    return answerOf(tx, rebalancing ?? NONE);
  });
}

async function plan({ context, query, signal }: ApiCall) {
  const snapshot = requireManager(context).store.view();
  const name = query.get("service");
  const named = name === null ? undefined : findSuggestedService(snapshot, name);
  if (unfinishedRebalancing(snapshot) !== undefined) throw underWay();
  const services = named === undefined ? snapshot.list("service") : [named];
  const planned = await inTurns(planMoves(snapshot, services), () => signal.aborted);
  if (planned === undefined) throw new UnavailableError("the client has disconnected");
  // A user who names a service learns that it never moves, even if no node is emptier.
  const reason = named && whyServiceStays(named);
  const staying = named && reason !== undefined ? [{ service: named, reason }] : planned.staying;
  return {
    snapshot,
    moves: planned.moves,
    staying: staying.map((each) => ({ Service: each.service.spec.name, Reason: each.reason })),
  };
}

function underWay(): ConflictError {
  return new ConflictError(
    "a rebalancing is in progress: wait until it is over, or end it with 'weft rebalance --stop'",
  );
}

function answerOf(
  snapshot: Snapshot,
  { id, moves, results, moving }: Rebalancing,
  staying: RebalanceAnswer["Staying"] = [],
): Answer {
  const nameOf = (nodeID: string) => {
    const node = snapshot.get("node", nodeID);
    return node === undefined ? nodeID : nodeName(node);
  };
  const Moves = moves.map(({ serviceName, slot, from, to }, at): MoveAnswer => {
    const result = results[at];
    const isMoving = at === results.length && moving !== undefined;
    return {
      Task: `${serviceName}.${slot}`,
      From: nameOf(from),
      To: nameOf(to),
      State: result?.kind ?? (isMoving ? "moving" : "planned"),
      ...(result && "reason" in result && { Reason: result.reason }),
    };
  });
  const body: RebalanceAnswer = { ID: id, Moves, Staying: staying };
  return { status: 200, body };
}
