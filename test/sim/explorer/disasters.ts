/** Events that replace a host or the managers' state, and a user's steps after them. */
import assert from "node:assert/strict";
import { removeNode } from "../../../src/daemon/api/cluster/nodes.ts";
import {
  forgetNamedCopy,
  returnToNamedCopy,
} from "../../../src/daemon/api/weft/volumes/volumes.ts";
import { setNodeReachable } from "../../../src/manager/dispatcher/nodes/node-writes.ts";
import { findNode } from "../../../src/manager/store/queries/finders.ts";
import type { Snapshot, Transaction } from "../../../src/manager/store/store.ts";
import { NODE_FEATURES } from "../../../src/shared/cluster/nodes/node-features.ts";
import type { Node } from "../../../src/shared/cluster/objects.ts";
import { makeNode } from "../../../src/shared/cluster/testing/factories.ts";
import {
  type VolumeWriter,
  volumeWritersAmong,
} from "../../../src/shared/cluster/volumes/volume-writers.ts";
import type { ExploredCluster } from "./explored-cluster.ts";
import { need } from "./refusal.ts";

const BACKED_UP = ["cluster", "node", "service", "task"] as const;
/** After a restore, the nodes find the manager this far apart. That exceeds a task's restart. */
const REPORT_SECONDS = 12;

export class Disasters {
  readonly #cluster: ExploredCluster;
  readonly #backup: Snapshot;
  /** The copies on disks that are not mounted, by the host's name. */
  readonly unmounted = new Map<string, Set<number>>();
  /** The replicas that each node ran when the managers were lost. */
  readonly #writers = new Map<string, readonly VolumeWriter[]>();

  /** Takes the backup. */
  constructor(cluster: ExploredCluster) {
    this.#cluster = cluster;
    this.#backup = cluster.store.view();
  }

  /** The host's present node. */
  nodeOf(name: string): Node {
    const nodes = this.#cluster.store
      .view()
      .list("node")
      .filter(({ description }) => description?.hostname === name);
    return (
      nodes.toSorted((a, b) => a.id.length - b.id.length).at(-1) ?? assert.fail(`no host ${name}`)
    );
  }

  /** The host boots without the disk of its volumes. */
  async loseDisk(name: string): Promise<void> {
    const { hosts, store } = this.#cluster;
    const { id } = this.nodeOf(name);
    this.#unmount(name, id);
    hosts.interrupt(id);
    await store.update((tx) => hosts.change(tx, id, { state: "ready" }));
  }

  #unmount(name: string, id: string): void {
    const { volumes, withoutDataDisk } = this.#cluster.hosts;
    this.unmounted.set(name, need(volumes.get(id)));
    volumes.delete(id);
    withoutDataDisk.add(id);
  }

  /** The host loses its identity without leaving, and joins under its name. */
  async reinstall(
    name: string,
    how: "as before" | "at another address" | "without its disk",
  ): Promise<void> {
    const { hosts, store } = this.#cluster;
    const old = this.nodeOf(name);
    const id = `${old.id}b`;
    await store.update((tx) => hosts.change(tx, old.id, { state: "down" }));
    this.#unmount(name, old.id);
    if (how !== "without its disk") this.#mount(name, id);
    const addr = how === "at another address" ? `192.168.98.${id.length}` : old.status.addr;
    const { description: _, ...joined } = makeNode({ id, addr, state: "unknown" });
    await store.update((tx) => tx.put("node", joined));
    await this.#report(id, name);
  }

  #mount(name: string, id: string): void {
    this.#cluster.hosts.volumes.set(id, need(this.unmounted.get(name)));
    this.#cluster.hosts.withoutDataDisk.delete(id);
    this.unmounted.delete(name);
  }

  /** A host that was reset has no tasks to report. The node of the backup's task reports first. */
  async restore(how: "beside running tasks" | "after a reset"): Promise<void> {
    const { hosts, store } = this.#cluster;
    const lost = store.view();
    // A node that has joined or was removed after the backup needs further steps of the user.
    need(
      lost.list("node").every(({ id }) => this.#backup.get("node", id)) &&
        lost.list("node").length === this.#backup.list("node").length,
    );
    // No node can report a copy whose disk it has lost before.
    need(this.unmounted.size === 0);
    await this.#cluster.resign();
    for (const id of [...hosts.programs.keys()])
      if (how === "after a reset" || this.#backup.get("task", id) === undefined)
        hosts.programs.delete(id);
    for (const { id } of this.#backup.list("task"))
      if (!hosts.programs.has(id)) hosts.interrupted.add(id);
    await store.update((tx) => this.#putBackup(tx));
    this.#cluster.lead();
    for (const { id, status } of lost.list("node").toSorted((a, b) => a.id.localeCompare(b.id))) {
      this.#writers.set(
        id,
        how === "after a reset" ? [] : volumeWritersAmong(lost.tasksOfNode(id)),
      );
      if (status.state === "down") continue;
      await this.#report(id, id);
      await this.#cluster.pass(REPORT_SECONDS);
    }
  }

  #putBackup(tx: Transaction): void {
    const down = tx.list("node").filter(({ status }) => status.state === "down");
    for (const kind of BACKED_UP) {
      for (const { id } of tx.list(kind)) tx.delete(kind, id);
      for (const object of this.#backup.list(kind)) tx.put(kind, object);
    }
    // This store continues to count its revisions. A restored one begins at the backup's.
    const unreported = { revision: this.#backup.revision, exemptions: [] };
    for (const node of tx.list("node"))
      tx.put("node", { ...node, status: { ...node.status, state: "unknown" }, unreported });
    for (const { id } of down) this.#cluster.hosts.change(tx, id, { state: "down" });
  }

  async #report(id: string, hostname: string): Promise<void> {
    const { hosts, store } = this.#cluster;
    const localVolumes = hosts.volumes.has(id) ? ["data"] : [];
    const { description = assert.fail() } = makeNode({
      hostname,
      description: { localVolumes, features: NODE_FEATURES, copyRecords: hosts.recordsOf(id) },
    });
    await setNodeReachable(store, id, { description, writers: this.#writers.get(id) ?? [] });
  }

  /** Takes one step of a printed exit. */
  async take(step: string): Promise<void> {
    const { hosts, store } = this.#cluster;
    const words = step.split(" ");
    const [volume = "", node = ""] = words.slice(-2);
    if (words[0] === "start") return await this.#report(this.nodeOf(node).id, node);
    if (words[0] === "mount") this.#mount(node, this.nodeOf(node).id);
    if (words[0] === "delete") hosts.volumes.delete(this.nodeOf(node).id);
    await store.update((tx) => {
      if (words.length === 2) hosts.change(tx, this.nodeOf(node).id, {});
      else if (step.startsWith("weft volume forget ")) forgetNamedCopy(tx, volume, node);
      else if (step.startsWith("weft volume return "))
        returnToNamedCopy(tx, volume, node, words.includes("--force"));
      else if (step.startsWith("docker node rm ")) removeNode(tx, node, step.includes(" --force "));
      else if (step.startsWith("docker node update --availability active "))
        hosts.change(tx, findNode(tx, node).id, { availability: "active" });
      else assert.fail(`the explorer cannot run '${step}'`);
    });
  }
}
