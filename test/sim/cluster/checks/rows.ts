/**
 * Each task with a local volume commits rows to its host's copy. With `stay`, a task has all rows of its replica. With
 * `leave`, it has them, or `weft why` names a host that does.
 */
import { onceForEach } from "../../../../src/base/data/memo.ts";
import { diagnoser } from "../../../../src/manager/causes/diagnosis.ts";
import type { Snapshot } from "../../../../src/manager/store/store.ts";
import type { Task } from "../../../../src/shared/cluster/objects.ts";
import { isWanted } from "../../../../src/shared/cluster/tasks/task-lifecycle.ts";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import type { SimNode } from "../node.ts";
import { type Check, Violation } from "./check.ts";
import { copyOf, slotOf, volumesOf } from "./local-volumes.ts";

/** A task commits a row whenever the leader has shown it as running for this long. */
const ROW_MS = 3_000;

interface Row {
  readonly slot: string;
  readonly volume: string;
  /** The node with the row. A user who removes it lets the task continue elsewhere. */
  nodeID: string;
  /** Whether the service has had `stay` ever since. */
  isProtected: boolean;
}

/** A copy is named as "files on n1". */
class Ledger {
  readonly acknowledged = new Set<Row>();
  readonly #copies = new Map<string, Set<Row>>();

  on(copy: string): Set<Row> {
    const rows = this.#copies.get(copy) ?? new Set();
    this.#copies.set(copy, rows);
    return rows;
  }

  copy(source: string, target: string): void {
    this.#copies.set(target, new Set(this.on(source)));
  }

  /** Whether the node has a copy with all rows that `stay` protects. */
  isCurrent(volume: string, { name, engine }: SimNode): boolean {
    const rows = this.on(`${volume} on ${name}`);
    const isLacking = (row: Row) => row.volume === volume && row.isProtected && !rows.has(row);
    return engine.hasVolume(volume) && ![...this.acknowledged].some(isLacking);
  }

  /** A user has chosen this copy, and given up the rows of the others. */
  choose(volume: string, { name }: SimNode): void {
    const kept = this.on(`${volume} on ${name}`);
    for (const row of this.acknowledged)
      if (row.volume === volume && !kept.has(row)) this.acknowledged.delete(row);
  }
}

export const ledgerOf = onceForEach((_cluster: Cluster) => new Ledger());

export function keptRows(cluster: Cluster): Check {
  const ledger = ledgerOf(cluster);
  const committedAt = new WeakMap<Program, number>();

  function judge(objects: Snapshot, program: Program, volume: string): void {
    const [slot, copy] = [slotOf(program), copyOf(program, volume)];
    const lacking = [...ledger.acknowledged].filter(
      (row) => row.slot === slot && row.volume === volume && !ledger.on(copy).has(row),
    );
    if (lacking.length === 0) return;
    const problem = `${program.config.name} lacks ${lacking.length} rows with ${copy}`;
    if (lacking.some(({ isProtected }) => isProtected))
      throw new Violation(`${problem}, although it stays`);
    const named = namedHosts(objects, volume);
    for (const row of lacking) {
      const holders = cluster.nodes.filter(({ name }) =>
        ledger.on(`${volume} on ${name}`).has(row),
      );
      if (holders.length > 0 && !holders.some(({ name }) => named.has(name)))
        throw new Violation(`${problem}, and no warning names ${holders[0]?.name}`);
    }
  }

  function commit(objects: Snapshot, program: Program, task: Task, volume: string): void {
    const [slot, nodeID = ""] = [slotOf(program), task.nodeID];
    const rows = ledger.on(copyOf(program, volume));
    // A replica that has diverged before the choice of the policy may still return to its first copy.
    const isWhole = [...ledger.acknowledged].every((row) => row.volume !== volume || rows.has(row));
    const row = { slot, volume, nodeID, isProtected: false };
    ledger.acknowledged.add(row);
    rows.add(row);
    const stays =
      (task.serviceAnnotations.labels["weft.volumes"] ??
        objects.list("cluster")[0]?.volumePolicy) !== "leave";
    for (const each of rows)
      if (each.slot === slot) Object.assign(each, { nodeID, isProtected: stays && isWhole });
    cluster.count("rows");
  }

  function followUsers(objects: Snapshot): void {
    for (const row of ledger.acknowledged)
      if (objects.get("node", row.nodeID) === undefined) row.isProtected = false;
    for (const volume of new Set([...ledger.acknowledged].map((row) => row.volume))) {
      for (const { name, engine } of cluster.nodes)
        if (!engine.hasVolume(volume)) ledger.on(`${volume} on ${name}`).clear();
    }
  }

  return {
    name: "no lost row",
    always() {
      const { objects, world } = cluster;
      if (objects !== undefined) followUsers(objects);
      for (const program of cluster.programs.filter((each) => volumesOf(each).length > 0)) {
        const task = objects?.get("task", program.config.taskID);
        if (objects === undefined || task === undefined || !isServing(objects, task)) {
          committedAt.delete(program);
          continue;
        }
        const since = committedAt.get(program);
        if (since !== undefined && world.now - since < ROW_MS) continue;
        committedAt.set(program, world.now);
        for (const volume of since === undefined ? [] : volumesOf(program)) {
          judge(objects, program, volume);
          commit(objects, program, task, volume);
        }
      }
    },
  };
}

function isServing(objects: Snapshot, task: Task): boolean {
  const isReady = objects.get("node", task.nodeID ?? "")?.status.state === "ready";
  return (
    isReady &&
    task.status.state === "running" &&
    isWanted(task) &&
    objects.get("service", task.serviceID) !== undefined
  );
}

function namedHosts(objects: Snapshot, volume: string): ReadonlySet<string> {
  const diagnose = diagnoser(objects, 0);
  const texts = objects
    .list("service")
    .flatMap((service) => diagnose(service).causes)
    .filter(
      ({ kind, problem }) => kind === "data-elsewhere" && problem.includes(`volume ${volume} `),
    )
    .map(({ problem, fix }) => `${problem} ${fix}`);
  return new Set(texts.join(" ").match(/\bn\d+\b/g));
}
