/**
 * Changes etcd's members and the managers' status until both match the nodes' roles. Only the leader runs this. The API
 * changes only a node's role, so the next leader can continue if this one is lost.
 */
import { type Clock, type Timer, within } from "../../base/clock.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { ManagerMember } from "../../manager/etcd/membership.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { concernsManagers } from "../../manager/etcd/store-backend-file.ts";
import type { Store } from "../../manager/store/store.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { isOnlyManager } from "./manager-changes.ts";
import { Participation, type ParticipationInit } from "./participation.ts";

/** The interval at which the managers' reachability is checked. This costs no request. */
const PERIOD_MS = 500;
/** The interval at which etcd is asked for its members when nothing has changed. */
const LIST_INTERVAL_MS = 10_000;
/** The time for a new manager to catch up. Then its member is removed. */
const CATCH_UP_MS_MAX = 60_000;
/** A reachable one has more time for a large store, as on a link of 8 Mbit/s. */
const BYTES_PER_MS = 1_000;
/** The time for its first connection if another node waits. That node could not join before the end of CATCH_UP_MS_MAX. */
const APPEAR_MS_MAX = 10_000;
/** The time for a new manager to say that it is ready. The next pass asks again. */
const READY_MS_MAX = 3_000;
/**
 * A cluster with only one manager leaves etcd after this time. Before that, another manager may replace one that has
 * left.
 */
const ALONE_MS = 10_000;

export interface ManagerMembersComponents {
  readonly nodeID: string;
  readonly store: Store;
  readonly replicated: ReplicatedStore;
  readonly others: ParticipationInit["others"];
  /** Called when this manager has been the only one for ALONE_MS. */
  readonly onAlone: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ManagerMembers implements Startable {
  readonly #components: ManagerMembersComponents;
  readonly #reconciler: Reconciler;
  readonly #participation: Participation;
  /** The time at which each member without a vote was first seen, by the member's ID. */
  readonly #learners = new Map<bigint, number>();
  /** The time since which this manager is the only one. */
  #aloneSince: number | undefined;
  #timer: Timer | undefined;
  /** The situation in which the last pass had nothing left to do. Undefined if the pass has to be repeated. */
  #settledIn: string | undefined;
  #listedAt = Number.NEGATIVE_INFINITY;
  #unsubscribe = () => {};
  #stopped = false;

  constructor(components: ManagerMembersComponents) {
    this.#components = components;
    this.#participation = new Participation(components);
    this.#reconciler = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => components.log.warn("the managers are not as their roles say", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#components.store.subscribe(({ changes }) => {
      if (concernsManagers(changes)) this.#reconciler.markDirty();
    });
    this.#participation.start();
    this.#tick();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#unsubscribe();
    this.#timer?.cancel();
    await this.#participation.stop();
    await this.#reconciler.stop();
  }

  #tick(): void {
    if (this.#stopped) return;
    const { clock } = this.#components;
    const isDue = clock.monotonic() - this.#listedAt >= LIST_INTERVAL_MS;
    if (isDue || this.#settledIn !== this.#situation()) this.#reconciler.markDirty();
    this.#timer = clock.timer("managers", PERIOD_MS, () => this.#tick());
  }

  /** Changes when a manager becomes reachable or unreachable, and when a member was added. */
  #situation(): string {
    const { replicated } = this.#components;
    const away = Object.keys(replicated.managers).filter((id) => !this.#takesPart(id));
    return [replicated.membership.admissions, ...away].join();
  }

  #takesPart(nodeID: string): boolean {
    return this.#components.replicated.isReachable(nodeID) && !this.#participation.isAbsent(nodeID);
  }

  async #pass(): Promise<void> {
    const { store, replicated, nodeID, clock } = this.#components;
    this.#settledIn = undefined;
    const situation = this.#situation();
    const members = await replicated.membership.list();
    const isManager = (id: string) => store.view().get("node", id)?.spec.role === "manager";
    const surplus = members.filter((member) => !isManager(member.nodeID));
    if (surplus.some((member) => member.nodeID === nodeID)) {
      // This manager's own member has to be removed. The next leader does that.
      await replicated.handOver();
      return;
    }
    // Removes unreachable managers first. As long as they count for the quorum, the votes of the others are needed.
    const away = surplus.filter((member) => !replicated.isReachable(member.nodeID));
    for (const { nodeID: id } of new Set([...away, ...surplus])) {
      await replicated.membership.remove(id);
    }
    for (const member of members) if (!surplus.includes(member)) await this.#promote(member);
    await this.#writeStatuses(members.filter((member) => !surplus.includes(member)));
    this.#checkAlone(members);
    this.#listedAt = clock.monotonic();
    const needsNoRemoval = surplus.length === 0 && members.length > 1;
    if (needsNoRemoval && members.every(({ hasVote }) => hasVote)) this.#settledIn = situation;
  }

  #checkAlone(members: readonly ManagerMember[]): void {
    const { store, clock, onAlone } = this.#components;
    const now = clock.monotonic();
    if (members.length > 1 || !isOnlyManager(store.view())) this.#aloneSince = undefined;
    else this.#aloneSince ??= now;
    if (this.#aloneSince === undefined || now - this.#aloneSince < ALONE_MS) return;
    this.#aloneSince = undefined;
    onAlone();
  }

  async #promote({ id, nodeID, hasVote }: ManagerMember): Promise<void> {
    const { replicated, clock, log } = this.#components;
    const { membership } = replicated;
    const since = this.#learners.get(id) ?? clock.monotonic();
    if (hasVote) this.#learners.delete(id);
    else this.#learners.set(id, since);
    // A node that asks again replaces its own member.
    if (hasVote || membership.candidates.includes(nodeID)) return;
    const isBlocking = membership.candidates.length > 0 && !replicated.isReachable(nodeID);
    const copyMs = replicated.isReachable(nodeID) ? replicated.quota.usedBytes / BYTES_PER_MS : 0;
    if (clock.monotonic() - since > (isBlocking ? APPEAR_MS_MAX : CATCH_UP_MS_MAX + copyMs)) {
      log.warn("a new manager did not start, and is given up", { nodeID });
      return await this.#giveUp(nodeID, id);
    }
    if ((await this.#isReady(nodeID)) && (await membership.tryPromote(nodeID))) {
      log.info("a new manager has a vote", { nodeID });
    }
  }

  /**
   * Whether the new manager has the store's content. etcd itself requires only 90 % of the log's entries. With two
   * managers, all writes would wait for the rest.
   */
  async #isReady(nodeID: string): Promise<boolean> {
    const { others, clock } = this.#components;
    const asking = others.call(nodeID, "ready", {}).then(
      () => true,
      () => false,
    );
    return (await within(clock, READY_MS_MAX, asking)) && (await asking);
  }

  async #giveUp(nodeID: string, id: bigint): Promise<void> {
    const { replicated, store } = this.#components;
    const { membership } = replicated;
    await membership.remove(nodeID, id);
    this.#learners.delete(id);
    // The node may have asked again meanwhile.
    if ((await membership.list()).some((member) => member.nodeID === nodeID)) return;
    await store.update((tx) => {
      const node = tx.get("node", nodeID);
      if (node === undefined || membership.candidates.includes(nodeID)) return;
      tx.put("node", withoutStatus(node));
    });
  }

  async #writeStatuses(members: readonly ManagerMember[]): Promise<void> {
    const { store } = this.#components;
    const changed = (nodes: readonly Node[]) =>
      nodes.flatMap((node) => {
        const next = this.#withStatus(node, members);
        return next === node ? [] : [next];
      });
    if (changed(store.view().list("node")).length === 0) return;
    await store.update((tx) => {
      for (const node of changed(tx.list("node"))) tx.put("node", node);
    });
  }

  #withStatus(node: Node, members: readonly ManagerMember[]): Node {
    const { nodeID } = this.#components;
    const { managerStatus } = node;
    if (managerStatus === undefined) return node;
    if (node.spec.role === "worker") return withoutStatus(node);
    const hasVote = members.some((member) => member.nodeID === node.id && member.hasVote);
    const isReachable = hasVote && this.#takesPart(node.id);
    const leader = node.id === nodeID;
    const reachability = isReachable ? "reachable" : "unreachable";
    if (managerStatus.leader === leader && managerStatus.reachability === reachability) return node;
    return { ...node, managerStatus: { ...managerStatus, leader, reachability } };
  }
}

function withoutStatus(node: Node): Node {
  const { managerStatus: _, ...rest } = node;
  return rest;
}
