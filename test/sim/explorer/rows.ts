/** A database commits a row in each second. With `stay` it has them all. With `leave`, Weft names each copy with others. */

import { subjectOf } from "../../../src/manager/causes/subject.ts";
import { volumeCauses } from "../../../src/manager/causes/tasks/volume-causes.ts";
import { copyOn } from "../../../src/manager/local-volumes/copies.ts";
import type { Snapshot } from "../../../src/manager/store/store.ts";
import { isOpen } from "./events.ts";
import type { ExploredCluster } from "./explored-cluster.ts";
import { DATA } from "./shapes.ts";

export class Rows {
  readonly #cluster: ExploredCluster;
  #acknowledged: number[] = [];
  #lastNodeID = "";
  /** Whether a node listed the volume at the last event. */
  #wasListed = false;

  constructor(cluster: ExploredCluster) {
    this.#cluster = cluster;
  }

  /** Returns the fault, if the serving task lacks rows that it must have. */
  commit(): string | undefined {
    const { hosts, store, second } = this.#cluster;
    if (hosts.volumes.size === 0) return undefined;
    const nodeID = this.#cluster.serving()[0]?.nodeID ?? "";
    const rows = hosts.volumes.get(nodeID);
    if (rows === undefined) return undefined;
    const last = store.view().get("node", this.#lastNodeID);
    const lacking = this.#acknowledged.filter((row) => !rows.has(row));
    this.#acknowledged.push(second);
    this.#lastNodeID = nodeID;
    const isEmpty = rows.size === 0;
    rows.add(second);
    if (lacking.length === 0) return undefined;
    if (this.#stays) return "a database that stays lacks rows";
    if (isEmpty && last?.spec.availability === "active" && hosts.reboots.has(last.id))
      return "a database does not wait for a reboot";
    const warnings = this.#warnings();
    const isNamed = (id: string) => warnings.includes(id) || this.#isLeftByMove(id);
    const isHidden = (row: number) => {
      const holders = this.#holdersOf(row);
      return holders.length > 0 && !holders.some(isNamed);
    };
    return lacking.some(isHidden) ? "no warning names the copy with the other rows" : undefined;
  }

  /** Whether the database has to wait: no open node has its rows, or each has a stale or partial copy. */
  get areOutOfReach(): boolean {
    const open = this.#cluster.store.view().list("node").filter(isOpen);
    if (open.every(({ id }) => this.#isLeftByMove(id))) return true;
    const last = this.#acknowledged.at(-1);
    if (!this.#stays || last === undefined) return false;
    const isDestroyed = !this.#cluster.hosts.volumes.has(this.#lastNodeID);
    const holders = this.#holdersOf(last).filter((id) => !(isDestroyed && this.#isLeftByMove(id)));
    return (
      holders.length === 0 ||
      holders.some((id) => !isOpen(this.#cluster.store.view().get("node", id)))
    );
  }

  /** A user who removes first the service and then its volume wants a fresh start. In the other order, the task waits. */
  noteListing(snapshot: Snapshot): void {
    const isListed = snapshot
      .list("node")
      .some(({ description }) => description?.localVolumes?.length);
    const isNew = this.#cluster.service(snapshot).createdAt === this.#cluster.now;
    if (this.#wasListed && !isListed && isNew) this.#acknowledged = [];
    this.#wasListed = isListed;
  }

  get #stays(): boolean {
    return this.#cluster.store.view().list("cluster")[0]?.volumePolicy !== "leave";
  }

  /** `weft volume ls` names such a copy, and no task starts on it. */
  #isLeftByMove(nodeID: string): boolean {
    const state = copyOn(this.#cluster.store.view(), DATA.source, nodeID)?.state;
    return state === "stale" || state === "partial";
  }

  #holdersOf(row: number): readonly string[] {
    return [...this.#cluster.hosts.volumes].filter(([, rows]) => rows.has(row)).map(([id]) => id);
  }

  #warnings(): string {
    const { store, clock } = this.#cluster;
    return volumeCauses(subjectOf(store.view(), this.#cluster.service(), clock.now()))
      .filter(({ kind }) => kind === "data-elsewhere")
      .map(({ problem }) => problem)
      .join();
  }
}
