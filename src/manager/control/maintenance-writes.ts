/** Begins and ends a stack's maintenance. */
import { present } from "../../base/data/defined.ts";
import { findCluster } from "../store/queries/finders.ts";
import { maintenanceOf } from "../store/queries/maintenance.ts";
import type { Transaction } from "../store/store.ts";

/** Sets the message of a stack's maintenance. Without a message, the maintenance ends. */
export function putMaintenance(tx: Transaction, stack: string, message: string | undefined): void {
  const found = findCluster(tx);
  if (found === undefined || maintenanceOf(tx, stack) === message) return;
  const { maintenance: before = [], ...cluster } = found;
  const others = before.filter((each) => each.stack !== stack);
  const maintenance = message === undefined ? others : [...others, { stack, message }];
  tx.put("cluster", { ...cluster, ...present({ maintenance }) });
}
