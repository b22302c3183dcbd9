/** `/weft/volumes/policy`: the cluster's default of the label `weft.volumes`. */

import { InvalidParameterError } from "../../../../base/errors.ts";
import { clusterPolicy } from "../../../../manager/local-volumes/volume-policy.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { VOLUME_POLICIES } from "../../../../shared/cluster/objects.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { VolumePolicyAnswer } from "./volumes-answer.ts";

export function getVolumePolicy({ context }: ApiCall): Answer {
  return answerOf(requireManager(context).store.view());
}

export async function postVolumePolicy({ context, query }: ApiCall): Promise<Answer> {
  const volumePolicy = VOLUME_POLICIES.find((each) => each === query.get("name"));
  if (volumePolicy === undefined)
    throw new InvalidParameterError("the policy must be stay or leave");
  return await requireManager(context).store.update((tx) => {
    for (const cluster of tx.list("cluster")) tx.put("cluster", { ...cluster, volumePolicy });
    return answerOf(tx);
  });
}

function answerOf(snapshot: Snapshot): Answer {
  const body: VolumePolicyAnswer = {
    Policy: clusterPolicy(snapshot),
    IsChosen: findCluster(snapshot)?.volumePolicy !== undefined,
  };
  return { status: 200, body };
}
