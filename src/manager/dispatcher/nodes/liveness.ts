/** Runs `liveness-step.ts` for each node: feeds it events, keeps its timer, and carries out its effects. */
import { unreachable } from "../../../base/assert.ts";
import { beforeDeadline, type Clock, delay, type Timer } from "../../../base/clock.ts";
import type { TaskID } from "../../../base/ids.ts";
import type { EndpointProbe } from "../../../base/net/endpoint-probe.ts";
import type { EndpointEvidence } from "../mesh/endpoint-state.ts";
import type { HeartbeatTiming } from "./heartbeat.ts";
import {
  afterFrame,
  type Beginning,
  begin,
  type Liveness,
  type LivenessEffect,
  type LivenessEvent,
  nextDeadline,
  step,
  UNKNOWN,
  type Verdict,
} from "./liveness-step.ts";
import { StallMeter } from "./stall-meter.ts";

/** Endpoints of a node that are probed in a round. If any of them answers, the others count as answering too. */
const PROBES_PER_ROUND_MAX = 64;
/** A heartbeat is late after this many periods, since a busy host may delay it. */
const LATE_PERIODS = 1.25;
/**
 * After a network partition, the hosts are probed for this time. The kernel retries neighbour discovery once a second.
 */
const RETURN_MS_MAX = 2_000;
const RETURN_PAUSE_MS = 100;

export interface ProbeTarget {
  readonly taskID: TaskID;
  readonly address: string;
}

export interface NodeLivenessComponents {
  readonly clock: Clock;
  readonly probe: EndpointProbe;
  /** The heartbeats of one node, or those of most nodes. */
  readonly timing: (nodeID?: string) => HeartbeatTiming;
  /** The running endpoints of a node. */
  readonly endpoints: (nodeID: string) => readonly ProbeTarget[];
  /** Tasks that the node has announced as gone. A locked node has no session, and still gossips. */
  readonly goneTasks: (nodeID: string) => readonly string[];
  /** The host's address in the ingress network. A node that is down has no endpoints, but its host may answer. */
  readonly hostAddress: (nodeID: string) => string | undefined;
  /** Whether this manager's kernel has the mesh, and so a route to endpoints. */
  readonly hasMesh: () => boolean;
  /** Whether tasks of the node wait for it before they are replaced. */
  readonly isWaitedFor: (nodeID: string) => boolean;
  readonly onVerdict: (nodeID: string, verdict: Verdict) => void;
  /** The node's endpoints have answered differently than before. */
  readonly onEvidence: (nodeID: string) => void;
  /** Asks a node for a heartbeat, if it has a session. */
  readonly requestHeartbeat: (nodeID: string) => void;
}

interface Watched {
  readonly nodeID: string;
  state: Liveness;
  timer: Timer | undefined;
}

export class NodeLiveness {
  readonly #components: NodeLivenessComponents;
  readonly #stalls: StallMeter;
  readonly #nodes = new Map<string, Watched>();
  /** Set while nodes that failed together are probed again. */
  #returning: Promise<unknown> | undefined;

  constructor(components: NodeLivenessComponents) {
    this.#components = components;
    this.#stalls = new StallMeter(components.clock);
  }

  /** The node has a new session. Earlier suspicions are dropped. */
  connected(nodeID: string): void {
    this.#watch(nodeID, "alive");
    for (const node of this.#nodes.values()) {
      const { phase, round, lost } = node.state;
      const isProbed = phase === "awaited" && (round !== undefined || lost.size > 0);
      if (isProbed) this.#feed(node, { kind: "peer connected" });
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
    return false;
  }

  /**
   * Whether the node's heartbeat is late. Its connection may be cut, and a message could reach it much later, when it is
   * outdated.
   */
  isLate(nodeID: string): boolean {
    const state = this.#nodes.get(nodeID)?.state;
    if (state === undefined) return false;
    const { periodMs } = this.#components.timing(nodeID);
    return state.phase !== "alive" || this.#now() - state.lastFrameAt > periodMs * LATE_PERIODS;
  }

  /** The gossip suspects the node. */
  suspected(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "suspected" });
  }

  /** The gossip has declared the node dead. */
  declaredDead(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "dead" });
  }

  /** The node's session has ended. */
  closed(nodeID: string): void {
    this.#feed(this.#nodes.get(nodeID), { kind: "closed" });
  }

  /** A member from before this manager led. Several that are down may have been cut off together: see `findReturned`. */
  remember(nodeID: string, stored: Exclude<Beginning, "alive">): void {
    if (!this.#nodes.has(nodeID)) this.#watch(nodeID, stored);
  }

  /**
   * A node returns. If it was down, this manager may have been cut off, and other nodes may be back as well. They are
   * probed before any node gets the mesh without them. Resolves afterwards, with false if there were none.
   */
  async findReturned(nodeID: string): Promise<boolean> {
    const node = this.#nodes.get(nodeID);
    const isBack = node?.state.phase === "down";
    if (isBack) this.#probePeers(node);
    if (this.#returning === undefined) return false;
    // The store has the node as ready only later. Until then it must stay in the mesh.
    if (isBack) this.#markUnknown(nodeID);
    await this.#returning;
    return true;
  }

  /** The node is leaving, or was removed. */
  forget(nodeID: string): void {
    this.#nodes.get(nodeID)?.timer?.cancel();
    this.#nodes.delete(nodeID);
  }

  /**
   * The time until which each member that is not down may return, in monotonic milliseconds: `rejoinMs` for most of them,
   * longer while a host answers.
   */
  expectedUntil(rejoinMs: number): ReadonlyMap<string, number> {
    const { patienceMs } = this.#components.timing();
    const lostMs = this.#stalls.lostMs();
    const until = new Map<string, number>();
    for (const { nodeID, state } of this.#nodes.values()) {
      if (state.phase === "down") continue;
      const isSilent = state.phase === "silent" || state.phase === "unknown";
      const waitMs = isSilent ? Math.max(rejoinMs, patienceMs) : rejoinMs;
      until.set(nodeID, state.lastFrameAt + lostMs + waitMs);
    }
    return until;
  }

  evidence(): EndpointEvidence {
    const all = [...this.#nodes.values()];
    return {
      lost: new Set(all.flatMap(({ state }) => [...state.lost])),
      answering: new Set(all.flatMap(({ state }) => [...state.answering])),
    };
  }

  stop(): void {
    this.#stalls.stop();
    for (const nodeID of [...this.#nodes.keys()]) this.forget(nodeID);
  }

  #now(): number {
    return this.#components.clock.monotonic() - this.#stalls.lostMs();
  }

  /** Endpoints that have answered count until the store has the node as ready. Otherwise their clients would be cut off. */
  #watch(nodeID: string, beginning: Beginning): void {
    const answering = this.#nodes.get(nodeID)?.state.answering;
    this.forget(nodeID);
    const world = { now: this.#now(), timing: this.#components.timing() };
    const node: Watched = { nodeID, state: begin(beginning, world, answering), timer: undefined };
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
    const { hasMesh, isWaitedFor } = this.#components;
    const { state, effects } = step(node.state, event, {
      now: this.#now(),
      timing: this.#timingOf(node),
      hasMesh,
      isWaitedFor: () => isWaitedFor(node.nodeID),
    });
    node.state = state;
    this.#arm(node);
    for (const effect of effects) this.#apply(node, effect);
  }

  #arm(node: Watched): void {
    const { clock } = this.#components;
    const { phase, requestedAt } = node.state;
    node.timer?.cancel();
    const leftMs = Math.max(0, nextDeadline(node.state, this.#timingOf(node)) - this.#now());
    if (!Number.isFinite(leftMs)) return;
    const name = `node ${node.nodeID} liveness`;
    const onDue = () => this.#feed(node, { kind: "tick" });
    const isUnsuspected = phase === "alive" && !Number.isFinite(requestedAt);
    node.timer = isUnsuspected
      ? beforeDeadline(clock, name, leftMs, onDue)
      : clock.timer(name, leftMs, onDue);
  }

  #apply(node: Watched, effect: LivenessEffect): void {
    const { nodeID } = node;
    switch (effect.kind) {
      case "request heartbeat":
        return this.#components.requestHeartbeat(nodeID);
      case "probe":
        return void this.#round(nodeID).then((answers) => {
          this.#feed(node, { kind: "probed", startedAt: effect.startedAt, answers });
        });
      case "evidence":
        return this.#components.onEvidence(nodeID);
      case "verdict":
        return this.#components.onVerdict(nodeID, effect.verdict);
      case "returned":
        this.#probePeers(node);
        return this.#markUnknown(nodeID);
      default:
        return unreachable(effect);
    }
  }

  /** Probes the hosts that went down together with this one. */
  #probePeers(node: Watched): void {
    if (this.#returning !== undefined) return;
    const { graceMs } = this.#components.timing();
    const peers = [...this.#nodes.values()].filter(
      (peer) =>
        peer !== node &&
        peer.state.phase === "down" &&
        Math.abs(peer.state.lastFrameAt - node.state.lastFrameAt) <= graceMs,
    );
    if (peers.length === 0) return;
    this.#returning = Promise.all(peers.map((peer) => this.#probeHost(peer)));
    void this.#returning.then(() => (this.#returning = undefined));
  }

  /** Probes the host until it answers or the node returns. After RETURN_MS_MAX the node stays down. Never rejects. */
  async #probeHost(node: Watched): Promise<void> {
    const { probe, hostAddress, clock } = this.#components;
    const endsAt = clock.monotonic() + RETURN_MS_MAX;
    while (this.#isWatched(node) && clock.monotonic() < endsAt) {
      const address = hostAddress(node.nodeID);
      if (address === undefined) return;
      if (await probe.answers(address)) {
        if (this.#isWatched(node)) this.#markUnknown(node.nodeID);
        return;
      }
      await delay(clock, `node ${node.nodeID} host probe`, RETURN_PAUSE_MS);
    }
  }

  /** Marks a node that was down as unknown. Its tasks get traffic again, and it has time to reconnect. */
  #markUnknown(nodeID: string): void {
    this.#watch(nodeID, "awaited");
    const { onVerdict, onEvidence } = this.#components;
    onVerdict(nodeID, UNKNOWN);
    onEvidence(nodeID);
  }

  /** Probes all endpoints, each address once. Never rejects. */
  async #round(nodeID: string): Promise<EndpointEvidence> {
    const { probe, endpoints, goneTasks } = this.#components;
    const all = endpoints(nodeID);
    // Several endpoints may share an address: the host answers for tasks without a published port.
    const addresses = [...new Set(all.map(({ address }) => address))];
    const probed = addresses.slice(0, PROBES_PER_ROUND_MAX);
    const answers = await Promise.all(probed.map((address) => probe.answers(address)));
    const found = probed.filter((_, at) => answers[at]);
    const rest = found.length > 0 ? addresses.slice(PROBES_PER_ROUND_MAX) : [];
    const reached = new Set([...found, ...rest]);
    const gone = new Set(goneTasks(nodeID));
    const [lost, answering] = [new Set<TaskID>(), new Set<TaskID>()];
    for (const { taskID, address } of all) {
      (reached.has(address) && !gone.has(taskID) ? answering : lost).add(taskID);
    }
    return { lost, answering };
  }
}
