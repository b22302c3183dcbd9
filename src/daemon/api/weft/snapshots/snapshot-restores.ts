/** `/weft/snapshots/restore`: the plan of a restore, and its beginning. */
import { ConflictError, NotFoundError } from "../../../../base/errors.ts";
import { command } from "../../../../base/text/shell-command.ts";
import { planRestore } from "../../../../manager/snapshots/plan-restore.ts";
import { beginRestore } from "../../../../manager/snapshots/restore-writes.ts";
import { restoresIn } from "../../../../manager/store/records/snapshot-records.ts";
import {
  flag,
  optional,
  required,
  struct,
  text,
  texts,
} from "../../../../shared/cluster/objects/schema.ts";
import { sameValue } from "../../../../shared/cluster/same-value.ts";
import { setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { RestorePlanAnswer } from "./snapshot-answers.ts";
import { requireSettings, servicesToRestore, withRepository } from "./snapshots.ts";

const restoreRequest = struct("SnapshotRestore", {
  name: required("Name", text, ""),
  snapshotID: required("Snapshot", text, ""),
  begins: required("Begin", flag, false),
  /** The plan that the user has confirmed. */
  confirmed: optional("Plan", texts),
});

export async function postSnapshotRestore(call: ApiCall): Promise<Answer> {
  const { store } = requireLeader(call.context);
  const { name, snapshotID, begins, confirmed } = await readRequest(call, restoreRequest);
  servicesToRestore(store.view(), name);
  const all = await withRepository(call, requireSettings(store.view()), (it) =>
    it.repository.list(),
  );
  const saved = all.find(({ id }) => id === snapshotID);
  if (saved === undefined)
    throw new NotFoundError(
      `no snapshot has the ID '${snapshotID}': see ${command("weft", "snapshot", "restore", name)}`,
    );
  const Time = new Date(saved.timeMs).toISOString();
  const body = await store.update((tx): RestorePlanAnswer => {
    requireSettings(tx);
    const running = restoresIn(tx).find(
      (it) => it.state.kind === "running" && it.name === name && it.snapshotID === snapshotID,
    );
    if (running !== undefined) return { Time, Plan: [], ID: running.id };
    const request = { name, services: servicesToRestore(tx, name), saved };
    const plan = planRestore(tx, request);
    if (!begins) return { Time, Plan: plan.lines };
    if (confirmed !== undefined && !sameValue(confirmed, plan.lines))
      throw new ConflictError(
        "the cluster has changed, and so has the plan: run the command again",
      );
    return { Time, Plan: plan.lines, ID: beginRestore(tx, request, plan).id };
  });
  if (begins) setChange(call.response, `snapshot ${snapshotID} of ${name}`);
  return { status: 200, body };
}
