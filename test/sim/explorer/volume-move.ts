/** The requests of `weft volume move`, which the command makes while other events happen. */

import { createService } from "../../../src/manager/control/services/service-writes.ts";
import { volumeMoves } from "../../../src/manager/local-volumes/move-marks.ts";
import type { Transaction } from "../../../src/manager/store/store.ts";
import { advanceMove, beginMove, endMove } from "../../../src/manager/volume-moves/move-writes.ts";
import { planMove } from "../../../src/manager/volume-moves/plan-move.ts";
import { MOVE_PHASES } from "../../../src/shared/cluster/objects.ts";
import { makeService } from "../../../src/shared/cluster/testing/factories.ts";
import type { ExploredCluster } from "./explored-cluster.ts";
import { isRefusal } from "./refusal.ts";
import { DATA } from "./shapes.ts";

export function beginVolumeMove(cluster: ExploredCluster, tx: Transaction): void {
  const route = planMove(tx, { volume: DATA.source });
  const id = `move${tx.nextRevision}`;
  const copier = (side: "from" | "to") => {
    const { spec } = makeService({
      name: `${id}-${side}`,
      spec: { labels: { "weft.failover.after": "0" } },
      task: {
        containerSpec: { image: "rsync", mounts: [{ ...DATA, readOnly: side === "from" }] },
        restartPolicy: { condition: "none" },
        placement: { constraints: [`node.id==${route[side].nodeID}`] },
      },
    });
    return createService(tx, { spec, now: cluster.now });
  };
  const [sender, receiver] = [copier("from"), copier("to")];
  beginMove(tx, {
    ...route,
    id,
    parts: { sender, receiver, fetchers: [], secrets: [], network: "none" },
  });
}

/** Asks for the next phase. The command ends after the last one, or after a refusal. */
export async function continueVolumeMoves({ store, hosts }: ExploredCluster): Promise<void> {
  for (const { id, phase, from, to } of volumeMoves(store.view())) {
    const [source, target] = [from, to].map(({ nodeID }) => hosts.volumes.get(nodeID));
    if ((phase === "copying" || phase === "stopped") && source && target) {
      target.clear();
      for (const row of source) target.add(row);
    }
    const next = MOVE_PHASES[MOVE_PHASES.indexOf(phase) + 1];
    try {
      await store.update((tx) =>
        next === undefined ? endMove(tx, id) : advanceMove(tx, id, next),
      );
    } catch (error) {
      if (!isRefusal(error)) throw error;
      await store.update((tx) => endMove(tx, id));
    }
  }
}
