/** `/weft/stacks/NAME/rollback`: commits an earlier good release again, or tries that. */

import { planRollback, type Rollback } from "../../../../manager/releases/stack-rollbacks.ts";
import { trialOn } from "../../../../manager/store/trial.ts";
import {
  flag,
  optional,
  required,
  struct,
  text,
  uint64,
} from "../../../../shared/cluster/objects/schema.ts";
import { type Answer, type ApiCall, param, readRequest } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { commit, nowOf } from "./stack-deploys.ts";

const rollbackRequest = struct("weft.RollbackRequest", {
  number: optional("Number", uint64),
  isForced: required("Force", flag, false),
  user: required("User", text, ""),
});

export async function postRollbackPlan(call: ApiCall): Promise<Answer> {
  const { store } = requireManager(call.context);
  const rollback = await readRollback(call);
  return { status: 200, body: planRollback(trialOn(store.view()), rollback).answer };
}

export async function postRollback(call: ApiCall): Promise<Answer> {
  const rollback = await readRollback(call);
  return await commit(call, (tx) => planRollback(tx, rollback));
}

async function readRollback(call: ApiCall): Promise<Rollback> {
  const request = await readRequest(call, rollbackRequest);
  return { ...request, stack: param(call, "name"), now: nowOf(call) };
}
