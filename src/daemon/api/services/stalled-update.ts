/** Names the obstacle of an update in its status, which deploy tools poll. Only the shown message changes. Pure. */
import { command } from "../../../base/text/shell-command.ts";
import { stallingTaskOf } from "../../../manager/causes/services/update-obstacles.ts";
import { slotName } from "../../../manager/causes/words.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { Service, UpdateStatus } from "../../../shared/cluster/objects.ts";

/** Undefined unless the update waits for a task without a node. Docker's text comes first. */
export function stalledStatus(snapshot: Snapshot, service: Service): UpdateStatus | undefined {
  const { updateStatus: status, spec } = service;
  const task = stallingTaskOf(snapshot, service);
  if (status === undefined || task === undefined) return undefined;
  const obstacle = `${slotName(task)} cannot start: ${task.status.err}`;
  return {
    ...status,
    message: `${status.message}: ${obstacle}. ${command("weft", "why", spec.name)} shows the fix`,
  };
}
