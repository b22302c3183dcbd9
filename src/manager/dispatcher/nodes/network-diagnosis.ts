/**
 * Collects the nodes' reports about the network between them and stores each node's problems, which `docker node inspect`
 * shows. The log has the begin and the end of each problem.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { withNetworkProblems } from "../../../shared/cluster/nodes/network-problems.ts";
import { isDownOrSuspected, nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { PeerProblem } from "../../../shared/protocol/assignment.ts";
import { findCluster } from "../../store/queries/finders.ts";
import type { Store } from "../../store/store.ts";
import { missingKeys } from "../encryption/missing-keys.ts";
import { BrokenPaths } from "./broken-paths.ts";
import { type NetworkFacts, networkMessages, SKEW_MS_MAX } from "./network-messages.ts";

/** Two hosts with one certificate take the session from each other. So many changes are no move of a single host. */
const RIVAL_CHANGES = 3;
const RIVAL_MS = 60_000;
/** Heartbeats take varying time. Smaller differences count as the same clock skew. */
const SKEW_STEP_MS = 10_000;
/** Sessions of one node that are remembered for this check. */
const SESSIONS_MAX = 8;
/** The pause between two looks at the gossip, while a node is unreachable. */
const PATH_CHECK_MS = 2_500;
const DEFAULT_DATA_PATH_PORT = 4_789;

export interface NetworkDiagnosisComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** This manager's own node. */
  readonly nodeID?: string;
  /** Whether this manager's gossip has the node as alive. */
  readonly isAliveInGossip?: (nodeID: string) => boolean;
}

interface SessionStart {
  readonly addr: string;
  readonly at: number;
}

interface Skew {
  readonly ms: number;
  /** Heartbeats in a row with too much skew. A single one may have waited to be read. */
  readonly times: number;
}

export class NetworkDiagnosis implements Startable {
  readonly #components: NetworkDiagnosisComponents;
  readonly #loop: Reconciler;
  readonly #reports = new Map<string, readonly PeerProblem[]>();
  readonly #skews = new Map<string, Skew>();
  readonly #sessions = new Map<string, readonly SessionStart[]>();
  readonly #paths: BrokenPaths;
  #pathTimer: Timer | undefined;
  #timer: Timer | undefined;

  constructor(components: NetworkDiagnosisComponents) {
    this.#components = components;
    this.#paths = new BrokenPaths(components.isAliveInGossip ?? (() => false));
    this.#loop = new Reconciler({
      pass: () => this.#storeProblems(),
      onError: (error) => components.log.error("nodes' network problems not stored", { error }),
    });
  }

  /** Problems from before the manager's start may be over. */
  start(): void {
    this.markDirty();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.#loop.stop();
    this.#pathTimer?.cancel();
  }

  /** The set of nodes or their addresses may have changed. */
  markDirty(): void {
    this.#loop.markDirty();
  }

  setProblems(nodeID: string, problems: readonly PeerProblem[]): void {
    this.#reports.set(nodeID, problems);
    this.markDirty();
  }

  /** The time in a heartbeat that has just arrived. */
  noteClock(nodeID: string, clockMs: number): void {
    const ms = clockMs - this.#components.clock.now();
    const before = this.#skews.get(nodeID);
    const toleratedMs = before === undefined ? SKEW_MS_MAX : SKEW_MS_MAX - SKEW_STEP_MS;
    if (Math.abs(ms) <= toleratedMs) {
      if (this.#skews.delete(nodeID)) this.markDirty();
      return;
    }
    const isAsBefore = before !== undefined && Math.abs(ms - before.ms) < SKEW_STEP_MS;
    this.#skews.set(nodeID, { ms: isAsBefore ? before.ms : ms, times: (before?.times ?? 0) + 1 });
    this.markDirty();
  }

  noteSession(nodeID: string, addr: string): void {
    const at = this.#components.clock.monotonic();
    const before = this.#sessions.get(nodeID) ?? [];
    this.#sessions.set(nodeID, [...before, { addr, at }].slice(-SESSIONS_MAX));
    this.markDirty();
  }

  /** The node's session is over, and its reports may be outdated. Its clock stays as it is. */
  closed(nodeID: string): void {
    if (this.#reports.delete(nodeID)) this.markDirty();
  }

  /** The node is no member any more. */
  forget(nodeID: string): void {
    this.closed(nodeID);
    this.#skews.delete(nodeID);
    this.#sessions.delete(nodeID);
  }

  async #storeProblems(): Promise<void> {
    const { store, log } = this.#components;
    const messages = networkMessages(this.#facts());
    const textsOf = (nodeID: string) => (messages.get(nodeID) ?? []).map(({ text }) => text);
    const changed = store
      .view()
      .list("node")
      .filter((node) => !isSame(node.networkProblems ?? [], textsOf(node.id)));
    if (changed.length === 0) return;
    await store.update((tx) => {
      for (const { id } of changed) {
        const node = tx.get("node", id);
        if (node !== undefined) tx.put("node", withNetworkProblems(node, messages.get(id) ?? []));
      }
    });
    for (const { id, description, networkProblems: before = [] } of changed) {
      const about = { nodeID: id, hostname: description?.hostname ?? "" };
      const after = textsOf(id);
      for (const problem of after) {
        if (!before.includes(problem))
          log.warn("a node has network problems", { ...about, problem });
      }
      for (const problem of before) {
        if (!after.includes(problem))
          log.info("a node's network problems are over", { ...about, problem });
      }
    }
  }

  #facts(): NetworkFacts {
    const view = this.#components.store.view();
    const broken = this.#brokenPaths();
    const nodes = view.list("node").flatMap((member) => {
      const { id, status, description } = member;
      const { addr, dataPathAddr } = status;
      if (addr === "") return [];
      const node = {
        nodeID: id as string,
        hostname: description?.hostname ?? id,
        addr,
        isDown: isDownOrSuspected(member) || nodeStateOf(member).kind === "never connected",
        cutOffFrom: broken.has(id) ? this.#components.nodeID : undefined,
        ownAddresses: description?.addresses ?? [],
      };
      return [dataPathAddr === undefined ? node : { ...node, dataPathAddr }];
    });
    const skews = [...this.#skews].flatMap(([nodeID, { ms, times }]) =>
      times > 1 ? [[nodeID, ms] as const] : [],
    );
    return {
      nodes,
      ...missingKeys(view, this.#reports),
      skews: new Map(skews),
      rivals: this.#rivals(),
      dataPathPort: findCluster(view)?.dataPathPort ?? DEFAULT_DATA_PATH_PORT,
    };
  }

  #brokenPaths(): ReadonlySet<string> {
    const { store, clock, nodeID } = this.#components;
    const others = store
      .view()
      .list("node")
      .filter(({ id }) => id !== nodeID);
    const broken = this.#paths.update(others, clock.monotonic());
    this.#pathTimer?.cancel();
    if (this.#paths.isWatching)
      this.#pathTimer = clock.timer("broken paths", PATH_CHECK_MS, () => this.markDirty());
    return broken;
  }

  #rivals(): ReadonlyMap<string, readonly string[]> {
    const { clock } = this.#components;
    const now = clock.monotonic();
    const rivals = new Map<string, readonly string[]>();
    for (const [nodeID, sessions] of this.#sessions) {
      const recent = sessions.filter(({ at }) => now - at < RIVAL_MS);
      const changes = recent.filter(
        ({ addr }, index) => index > 0 && addr !== recent[index - 1]?.addr,
      );
      if (changes.length < RIVAL_CHANGES) continue;
      rivals.set(nodeID, [...new Set(recent.map(({ addr }) => addr))].toSorted());
    }
    this.#timer?.cancel();
    if (rivals.size > 0) {
      this.#timer = clock.timer("rivals", RIVAL_MS, () => this.markDirty());
    }
    return rivals;
  }
}

function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((each, index) => each === b[index]);
}
