/** Runs `liveness-step.ts` for each node: feeds it events, keeps its timer, and carries out its effects. */
import { unreachable } from "../../../base/assert.ts";
import { type Timer } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { lostAfterMs } from "../../../shared/cluster/nodes/failure-times.ts";
import { KeeperWatch } from "../../../shared/mesh/keeper-watch.ts";
import type { EndpointEvidence } from "../mesh/endpoint-state.ts";
import type { HeartbeatTiming } from "./heartbeat.ts";
import {
  type Absence,
  afterFrame,
  type Beginning,
  begin,
  expectedUntil,
  hasDoubtfulProbes,
  isAwayTogether,
  isHostAway,
  isLate,
  isUnreachable,
  type Known,
  type Liveness,
  type LivenessEffect,
  type LivenessEvent,
  nextDeadline,
  shortSilenceMs,
  step,
  UNKNOWN,
} from "./liveness-step.ts";
import { probeRound } from "./probe-round.ts";
import { ReturningHosts, type ReturningHostsComponents } from "./returning-hosts.ts";
import { StallMeter } from "./stall-meter.ts";
import { withSuspected } from "./suspicions.ts";

export interface NodeLivenessComponents extends ReturningHostsComponents {
  /** The heartbeats of one node, or those of most nodes. */
  readonly timing: (nodeID?: string) => HeartbeatTiming;
  /** Whether this manager's kernel has the mesh, and so a route to endpoints. */
  readonly hasMesh: () => boolean;
  /** Whether tasks of the node wait for it before they are replaced. */
  readonly isWaitedFor: (nodeID: string) => boolean;
  /** Whether the node has reported that none of its tasks runs on. */
  readonly hasNoTasksLeft: (nodeID: string) => boolean;
  /** The node answers again, before it was down. */
  readonly onShortSilence: (nodeID: string, ms: number) => void;
  readonly onAbsence: (nodeID: string, absence: Absence) => void;
  /** The node's endpoints have answered differently than before. */
  readonly onEvidence: (nodeID: string) => void;
  /** Asks a node for a heartbeat, if it has a session. */
  readonly requestHeartbeat: (nodeID: string) => void;
}

interface Watched {
  readonly nodeID: string;
  state: Liveness;
  timer: Timer | undefined;
  /** Present from the first probe to the next frame. */
  keeper?: KeeperWatch | undefined;
}

export class NodeLiveness {
  readonly #components: NodeLivenessComponents;
  readonly #stalls: StallMeter;
  readonly #nodes = new Map<string, Watched>();
  readonly #returning: ReturningHosts;

  constructor(components: NodeLivenessComponents) {
    this.#components = components;
    this.#stalls = new StallMeter(components.clock);
    this.#returning = new ReturningHosts(components);
  }

  /** The node has a new session. Its lost endpoints stay suspect until it has `reported`, because it may have booted. */
  connected(nodeID: string): void {
    this.#watch(nodeID, "alive", this.#returned(nodeID));
    for (const node of this.#nodes.values()) {
      if (hasDoubtfulProbes(node.state)) this.#feed(node, { kind: "peer connected" });
    }
  }

  /** A frame has arrived. Returns true if the node was not considered alive. */
  onFrame(nodeID: string): boolean {
    const node = this.#nodes.get(nodeID);
    if (node?.state.phase !== "alive") {
      this.connected(nodeID);
      return true;
    }
    // The timer is renewed only when it fires, which keeps frames cheap.
    node.state = afterFrame(node.state, this.#now());
    node.keeper?.stop();
    node.keeper = undefined;
    return false;
  }

  /** The store has the states of all tasks that the node has reported. */
  reported(nodeID: string): void {
    const node = this.#nodes.get(nodeID);
    if (node?.state.suspicions.size !== 0) this.#feed(node, { kind: "reported" });
  }

  /**
   * Whether the node's heartbeat is late. Its connection may be cut, and a message could reach it much later, when it is
   * outdated.
   */
  isLate(nodeID: string): boolean {
    const state = this.#nodes.get(nodeID)?.state;
    return state !== undefined && isLate(state, this.#now(), this.#components.timing(nodeID));
  }

  /** The gossip suspects the node. */
  suspected(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "gossip suspects" });
  }

  /** The gossip has declared the node dead. */
  declaredDead(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "dead" });
  }

  /** The node's session has ended. */
  closed(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "closed" });
  }

  /** A member that has had no session with this leader. Several unreachable ones may have been cut off together: see `findReturned`. */
  remember(
    nodeID: string,
    stored: Exclude<Beginning, "alive">,
    { awayMs = Number.POSITIVE_INFINITY, isSuspected = false } = {},
  ): void {
    if (this.#nodes.has(nodeID)) return;
    const condition = stored === "hung" ? stored : "unreachable";
    // The previous leader's suspicions continue, so a paused node keeps its connections through an election.
    const suspects = awayMs < lostAfterMs(condition) ? this.#components.endpoints(nodeID) : [];
    const taskIDs = suspects.map(({ taskID }) => taskID);
    this.#watch(nodeID, stored, {
      suspicions: withSuspected(new Map(), taskIDs, condition, this.#now() - awayMs),
      isSuspected,
    });
  }

  /**
   * A node returns. If it was unreachable, this manager may have been cut off, and other nodes may be back as well. They are
   * probed before any node gets the mesh without them. Resolves afterwards, with false if there were none.
   */
  async findReturned(nodeID: string): Promise<boolean> {
    const node = this.#nodes.get(nodeID);
    const isBack = node !== undefined && isUnreachable(node.state);
    if (isBack) this.#probePeers(node);
    const { search } = this.#returning;
    if (search === undefined) return false;
    // The store has the node as ready only later. Until then it must stay in the mesh.
    if (isBack) this.#markUnknown(nodeID, this.#returned(nodeID));
    await search;
    return true;
  }

  /** The node is leaving, or was removed. */
  forget(nodeID: string): void {
    this.#nodes.get(nodeID)?.timer?.cancel();
    this.#nodes.get(nodeID)?.keeper?.stop();
    this.#nodes.delete(nodeID);
  }

  /**
   * The time until which each member that is not unreachable may return, in monotonic milliseconds: `rejoinMs` for most of them,
   * longer while a host answers.
   */
  expectedUntil(rejoinMs: number): ReadonlyMap<string, number> {
    const timing = this.#components.timing();
    const lostMs = this.#stalls.lostMs();
    const until = new Map<string, number>();
    for (const { nodeID, state } of this.#nodes.values()) {
      const at = expectedUntil(state, timing, rejoinMs);
      if (at !== undefined) until.set(nodeID, at + lostMs);
    }
    return until;
  }

  evidence(): EndpointEvidence {
    const all = [...this.#nodes.values()];
    return {
      lost: new Set(all.flatMap(({ state }) => [...state.lost])),
      answering: new Set(all.flatMap(({ state }) => [...state.answering])),
      suspicions: new Map(all.flatMap(({ state }) => [...state.suspicions])),
    };
  }

  stop(): void {
    this.#stalls.stop();
    for (const nodeID of [...this.#nodes.keys()]) this.forget(nodeID);
  }

  #now(): number {
    return this.#components.clock.monotonic() - this.#stalls.lostMs();
  }

  /** The suspicions about a node that has sent a frame. */
  #returned(nodeID: string): Partial<EndpointEvidence> {
    const state = this.#nodes.get(nodeID)?.state;
    if (state === undefined) return {};
    // This manager has no probes of a node that was unreachable before it began to lead.
    const all = isUnreachable(state) ? this.#components.endpoints(nodeID) : [];
    const taskIDs = [...state.lost, ...all.map(({ taskID }) => taskID)];
    return { suspicions: withSuspected(state.suspicions, taskIDs, "returning", this.#now()) };
  }

  /** Endpoints that have answered count until the store has the node as ready. Otherwise their clients would be cut off. */
  #watch(nodeID: string, beginning: Beginning, known?: Known): void {
    const before = this.#nodes.get(nodeID)?.state;
    const { answering, suspicions } = before ?? {};
    this.forget(nodeID);
    const world = { now: this.#now(), timing: this.#components.timing() };
    const silenceMs = before && shortSilenceMs(before, world.now, world.timing);
    if (silenceMs !== undefined) this.#components.onShortSilence(nodeID, silenceMs);
    const state = begin(beginning, world, { ...defined({ answering, suspicions }), ...known });
    const node: Watched = { nodeID, state, timer: undefined };
    this.#nodes.set(nodeID, node);
    this.#arm(node);
  }

  #isWatched(node: Watched): boolean {
    return this.#nodes.get(node.nodeID) === node;
  }

  #timingOf({ nodeID, state }: Watched): HeartbeatTiming {
    return this.#components.timing(state.phase === "alive" ? nodeID : undefined);
  }

  #feed(node: Watched | undefined, event: LivenessEvent): void {
    if (node === undefined || !this.#isWatched(node)) return;
    const { hasMesh, isWaitedFor, hasNoTasksLeft } = this.#components;
    const { state, effects } = step(node.state, event, {
      now: this.#now(),
      timing: this.#timingOf(node),
      hasMesh,
      isWaitedFor: () => isWaitedFor(node.nodeID),
      hasNoTasksLeft: () => hasNoTasksLeft(node.nodeID),
    });
    node.state = state;
    this.#arm(node);
    for (const effect of effects) this.#apply(node, effect);
  }

  #arm(node: Watched): void {
    const { clock } = this.#components;
    node.timer?.cancel();
    const leftMs = Math.max(0, nextDeadline(node.state, this.#timingOf(node)) - this.#now());
    if (!Number.isFinite(leftMs)) return;
    const onDue = () => this.#feed(node, { kind: "tick" });
    node.timer = clock.timer(`node ${node.nodeID} liveness`, leftMs, onDue);
  }

  #apply(node: Watched, effect: LivenessEffect): void {
    const { nodeID } = node;
    switch (effect.kind) {
      case "request heartbeat":
        return this.#components.requestHeartbeat(nodeID);
      case "probe":
        this.#askKeeper(node);
        return void probeRound(this.#components, nodeID, isHostAway(node.state)).then((answers) => {
          this.#feed(node, { kind: "probed", startedAt: effect.startedAt, answers });
        });
      case "evidence":
        return this.#components.onEvidence(nodeID);
      case "absence":
        return this.#components.onAbsence(nodeID, effect.absence);
      case "returned":
        this.#probePeers(node);
        return this.#markUnknown(nodeID, { lost: effect.lost });
      default:
        return unreachable(effect);
    }
  }

  #askKeeper(node: Watched): void {
    const { probe, hostAddress } = this.#components;
    const address = hostAddress(node.nodeID);
    node.keeper ??= new KeeperWatch(probe, (isHung) =>
      this.#feed(node, { kind: "keeper asked", isHung }),
    );
    if (address !== undefined) node.keeper.ask(address);
  }

  /** Probes the hosts that fell silent together with this one. */
  #probePeers(node: Watched): void {
    const timing = this.#components.timing();
    const peers = [...this.#nodes.values()].filter(
      (peer) => peer !== node && isAwayTogether(peer.state, node.state, timing),
    );
    this.#returning.start(
      peers.map((peer) => ({
        nodeID: peer.nodeID,
        isDown: () => this.#isWatched(peer),
        onAnswer: () => this.#markUnknown(peer.nodeID),
      })),
    );
  }

  /** Marks a node that was unreachable as unknown. It has time to reconnect, and all but the `lost` tasks get traffic again. */
  #markUnknown(nodeID: string, evidence?: Partial<EndpointEvidence>): void {
    this.#watch(nodeID, "awaited", evidence);
    const { onAbsence, onEvidence } = this.#components;
    onAbsence(nodeID, UNKNOWN);
    onEvidence(nodeID);
  }
}
