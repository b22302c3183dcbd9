/**
 * Plans a rebalancing from a snapshot. First each service is spread by itself. Then tasks leave the fullest nodes, where
 * that costs their services nothing. Pure: the same snapshot gives the same moves on every manager.
 */
import type { InParts } from "../../base/in-parts.ts";
import type { Move, Node, Service, Task } from "../../shared/cluster/objects.ts";
import { slotsOf } from "../orchestrator/slots/slots.ts";
import { unavailability } from "../scheduler/filters.ts";
import type { NodeInfo } from "../scheduler/node-info.ts";
import { nodeInfosOf } from "../scheduler/plan-schedule.ts";
import type { Snapshot } from "../store/store.ts";
import { ServiceSpread } from "./service-spread.ts";
import { movableTaskOf, whyServiceStays } from "./staying.ts";

/** The moves of one rebalancing, which take some hours. The next one continues. */
export const MOVES_MAX = 1_000;
/** Tasks and nodes that a plan examines before other work may run. */
const WORK_PER_PART = 5_000;

export interface MovePlan {
  readonly moves: readonly Move[];
  /** Services whose tasks would be better elsewhere. */
  readonly staying: readonly { readonly service: Service; readonly reason: string }[];
}

/** A service with the tasks that could move, by node. */
interface Candidate {
  readonly spread: ServiceSpread;
  readonly tasks: Map<NodeInfo, Task[]>;
  readonly whyStays: string | undefined;
}

/** Only nodes that pass `isTarget` get tasks. */
export function planMoves(
  snapshot: Snapshot,
  services: readonly Service[],
  isTarget: (node: Node) => boolean = () => true,
): InParts<MovePlan> {
  return new Planner(snapshot, isTarget).plan(services);
}

class Planner {
  readonly #snapshot: Snapshot;
  readonly #infos: ReadonlyMap<string, NodeInfo>;
  readonly #targets: readonly NodeInfo[];
  readonly #moves: Move[] = [];
  #work = 0;

  constructor(snapshot: Snapshot, isTarget: (node: Node) => boolean) {
    this.#snapshot = snapshot;
    this.#infos = nodeInfosOf(snapshot, []);
    this.#targets = [...this.#infos.values()].filter(
      ({ node }) => unavailability(node) === undefined && isTarget(node),
    );
  }

  *plan(services: readonly Service[]): InParts<MovePlan> {
    const replicated = services.filter(
      ({ problem, spec }) => problem === undefined && spec.mode.replicated !== undefined,
    );
    const candidates: Candidate[] = [];
    for (const service of replicated.sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1))) {
      const candidate = yield* this.#candidateOf(service);
      if (candidate !== undefined) candidates.push(candidate);
    }
    const free = candidates.filter(({ whyStays }) => whyStays === undefined);
    // A move can make room for another one.
    for (let before = -1; before < this.#moves.length;) {
      before = this.#moves.length;
      for (const candidate of free) while (yield* this.#spreadOnce(candidate));
      yield* this.#evenOutNodes(free);
    }
    const staying: MovePlan["staying"][number][] = [];
    for (const candidate of candidates) {
      const reason = yield* this.#whyUneven(candidate);
      if (reason !== undefined) staying.push({ service: candidate.spread.service, reason });
    }
    return { moves: this.#moves, staying };
  }

  *#candidateOf(service: Service): InParts<Candidate | undefined> {
    const tasks = new Map<NodeInfo, Task[]>();
    let last: Task | undefined;
    for (const { wanted } of slotsOf(this.#snapshot.tasksOfService(service.id))) {
      if (this.#isPauseDue(1)) yield;
      const task = movableTaskOf(this.#snapshot, service, wanted);
      const info = this.#infos.get(task?.nodeID ?? "");
      if (task === undefined || info === undefined) continue;
      tasks.getOrInsert(info, []).push(task);
      last = task;
    }
    if (last === undefined) return undefined;
    if (this.#isPauseDue(this.#infos.size)) yield;
    const spread = new ServiceSpread(this.#snapshot, this.#infos, service, last);
    return { spread, tasks, whyStays: whyServiceStays(service) };
  }

  /** Returns whether it has found a move that improves the service's own spread. */
  *#spreadOnce(candidate: Candidate): InParts<boolean> {
    for (const from of candidate.spread.fullestOf(candidate.tasks.keys())) {
      const found = yield* this.#improvement(candidate, from);
      if (found?.gain !== "service") continue;
      this.#move(candidate, from, found.to);
      return true;
    }
    return false;
  }

  /** Always takes from the fullest node. Otherwise a node could give up tasks and then get others. */
  *#evenOutNodes(candidates: readonly Candidate[]): InParts<void> {
    const untried = new Map<NodeInfo, Candidate[]>();
    for (const candidate of candidates) {
      for (const info of candidate.tasks.keys()) untried.getOrInsert(info, []).push(candidate);
    }
    while (untried.size > 0) {
      const [from, here] = [...untried].reduce((a, b) => (b[0].tasks > a[0].tasks ? b : a));
      if (this.#targets.every(({ tasks }) => from.tasks - tasks < 2)) return;
      let found: NodeInfo | undefined;
      while (found === undefined && here.length > 0) {
        const candidate = here.at(-1) as Candidate;
        found = (yield* this.#improvement(candidate, from))?.to;
        if (found === undefined) here.pop();
        else this.#move(candidate, from, found);
      }
      if (found === undefined) untried.delete(from);
    }
  }

  *#improvement(
    { spread, tasks }: Candidate,
    from: NodeInfo,
  ): InParts<ReturnType<ServiceSpread["improvement"]>> {
    const task = tasks.get(from)?.at(-1);
    if (task === undefined || this.#moves.length === MOVES_MAX) return undefined;
    if (this.#isPauseDue(this.#targets.length + tasks.size)) yield;
    return spread.improvement(task, this.#targets);
  }

  #move({ spread, tasks }: Candidate, from: NodeInfo, to: NodeInfo): void {
    const here = tasks.getOrInsert(from, []);
    const task = here.pop() as Task;
    if (here.length === 0) tasks.delete(from);
    // It is the last one there to be chosen again.
    tasks.getOrInsert(to, []).unshift(spread.move(task, to));
    const { id: serviceID, spec } = spread.service;
    const nodes = { from: from.node.id, to: to.node.id };
    this.#moves.push({ serviceID, serviceName: spec.name, slot: task.slot ?? 0, ...nodes });
  }

  /** Why the service keeps a task although a better node exists. */
  *#whyUneven({ spread, tasks, whyStays }: Candidate): InParts<string | undefined> {
    for (const from of spread.fullestOf(tasks.keys())) {
      if (this.#isPauseDue(this.#targets.length + tasks.size)) yield;
      const task = tasks.get(from)?.at(-1) as Task;
      if (spread.improvement(task, this.#targets) !== undefined) {
        return whyStays ?? `one rebalancing makes ${MOVES_MAX} moves at most`;
      }
      const refusal = spread.refusal(task, this.#targets);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #isPauseDue(work: number): boolean {
    this.#work += work;
    if (this.#work < WORK_PER_PART) return false;
    this.#work = 0;
    return true;
  }
}
