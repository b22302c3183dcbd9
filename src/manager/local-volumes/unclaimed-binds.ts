/** Migrates a store of 0.8.0, in which bind mounts have records and no claims. A new leader does it first. */
import { present } from "../../base/data/defined.ts";
import { isWanted } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { contentOf, isBoundPath, JOB_SLOT } from "../../shared/cluster/volumes/copy-records.ts";
import type { Transaction } from "../store/store.ts";
import { dismiss, mayBeReplaced } from "./dismissals.ts";
import { isWorthKeeping } from "./losses.ts";
import { isOnItsWay } from "./plan-claims.ts";
import { recordsOn } from "./stored-records.ts";
import { putClaims, putSpare } from "./volume-claim-writes.ts";
import {
  claimKeyOf,
  claimsOn,
  hasReplica,
  locationOf,
  placedClaims,
  spareStateOf,
} from "./volume-claims.ts";

/** Each replica gets the directory with its latest files. A task that waits on another node's empty directory is placed anew. */
export function claimRecordedBinds(tx: Transaction): void {
  for (const { id, copyRecords = [] } of tx.list("node"))
    for (const { volume, writers, forgottenTasks } of copyRecords)
      if (forgottenTasks && writers.every(({ taskID }) => forgottenTasks.includes(taskID)))
        putSpare(tx, volume, id);
  const starts = tx.list("node").flatMap((node) =>
    recordsOn(node)
      .filter((record) => contentOf(record) === "files" && isWorthKeeping(record))
      .filter(({ volume }) => isBoundPath(volume))
      .filter(({ volume }) => !claimsOn(node).has(volume) && !spareStateOf(node, volume))
      .flatMap(({ volume, writers }) => writers.map((writer) => ({ ...writer, volume, node }))),
  );
  const recorded = starts
    .sort((a, b) => a.turn - b.turn)
    .flatMap(({ volume, service, slot = JOB_SLOT, serviceID, node }) => {
      if (slot === JOB_SLOT || tx.get("service", serviceID) === undefined) return [];
      const claim = { volume, service, slot, wasListed: true } as const;
      const isAdded = slot > 1 && !hasReplica(tx, claim);
      return { claim: { ...claim, ...present({ isAdded }) }, place: locationOf(node) };
    });
  const all = [...recorded, ...placedClaims(tx)];
  if (recorded.length > 0)
    putClaims(tx, [...new Map(all.map((each) => [claimKeyOf(each.claim), each])).values()]);
  for (const task of tx.list("task").filter(({ requiredBinds }) => requiredBinds !== undefined))
    if (isOnItsWay(task) && isWanted(task) && mayBeReplaced(task)) dismiss(tx, task);
}
