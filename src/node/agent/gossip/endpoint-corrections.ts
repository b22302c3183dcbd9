/**
 * Decides which endpoints this node treats differently from the managers' mesh. Some are announced by their nodes as
 * gone, draining or ready. Others are on dead or unreachable nodes, and do not answer.
 */
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { EndpointProbe } from "../../../base/net/endpoint-probe.ts";
import type { Mesh, MeshNode } from "../../../shared/mesh/mesh.ts";
import type { AnnouncedEndpoint } from "../../gossip/endpoint-announcements.ts";
import type { MemberState } from "../../gossip/messages.ts";
import type { EndpointOverride, EndpointOverrides } from "../mesh/corrected-mesh.ts";
import {
  AssignedEndpoints,
  isAsAssigned,
  lastResorts,
  type StartingTask,
} from "./assigned-endpoints.ts";
import { DeadEndpoints, type Suspect } from "./dead-endpoints.ts";

/** A new or returned leader waits this long for its nodes. Until it knows their state, each node decides by itself. */
const NEW_LEADER_MS = 20_000;

/**
 * The gossip never declares a node dead that died before this daemon started. A node that is still unknown this long
 * after the first mesh is treated as dead.
 */
const UNKNOWN_MS = 2_000;

/** After this many answers in a row through other members or over TCP, a member counts as not directly reachable. */
const DETOURS = 2;

const DEAD: ReadonlySet<MemberState> = new Set(["dead", "left"]);
const DOUBTED: ReadonlySet<MemberState> = new Set(["suspect", ...DEAD]);

export interface EndpointCorrectionsComponents {
  readonly nodeID: string;
  readonly clock: Clock;
  readonly log: Logger;
  readonly probe: EndpointProbe | undefined;
  /** Undefined for a node that does not gossip. */
  readonly stateOf: (nodeID: string) => MemberState | undefined;
  /** The announced endpoints of a node, this one included. */
  readonly announcedBy: (nodeID: string) => readonly AnnouncedEndpoint[];
}

export class EndpointCorrections {
  readonly #components: EndpointCorrectionsComponents;
  readonly #dead: DeadEndpoints;
  #mesh: Mesh | undefined;
  #assignedEndpoints: AssignedEndpoints | undefined;
  #managers: readonly string[] = [];
  /** By member: answers in a row that did not come directly. */
  readonly #detours = new Map<string, number>();
  /** Members that no packet reaches through the tunnel. */
  #tunnelless: ReadonlySet<string> = new Set();
  /** Tasks that their nodes have announced as ready, and that managers still know as starting. */
  #ready: ReadonlyMap<string, EndpointOverride> = new Map();
  #disputed = 0;
  /** There is a session, and it has brought the mesh. */
  #hasMesh = false;
  #isConnected = false;
  #judgesAloneUntil = Number.NEGATIVE_INFINITY;
  #newLeaderTimer: Timer | undefined;
  /** Tasks that the last daemon has hidden. Undefined after UNKNOWN_MS. */
  #hiddenBefore: readonly string[] | undefined = [];
  #unknownTimer: Timer | undefined;
  #overrides: EndpointOverrides = new Map();
  #onOverrides: () => void = () => {};

  constructor(components: EndpointCorrectionsComponents) {
    const { clock, log, probe } = components;
    this.#components = components;
    this.#dead = new DeadEndpoints({
      clock,
      log,
      suspects: () => this.#suspects(),
      onRound: () => this.decide(),
      probe,
    });
  }

  async stop(): Promise<void> {
    this.#newLeaderTimer?.cancel();
    this.#unknownTimer?.cancel();
    await this.#dead.stop();
  }

  /** Whether there is a session with a manager. */
  setConnected(isConnected: boolean): void {
    this.#isConnected = isConnected;
    if (isConnected) return;
    this.#hasMesh = false;
    this.#dead.markDirty();
  }

  setManagers(nodeIDs: readonly string[]): void {
    this.#managers = nodeIDs;
  }

  /** Continues to hide the tasks that the last daemon has hidden, until they answer. Called before the first mesh. */
  restoreHidden(taskIDs: readonly string[]): void {
    this.#hiddenBefore = taskIDs;
    this.#dead.assumeSilent(taskIDs);
  }

  /** Keeps the connections of tasks that only the last daemon's gossip has shown as ready. Called before the first mesh. */
  restoreReady(ready: EndpointOverrides): void {
    this.#ready = ready;
  }

  setMesh(mesh: Mesh): void {
    this.#unknownTimer ??= this.#components.clock.timer("gossip unknown", UNKNOWN_MS, () => {
      this.#hiddenBefore = undefined;
      this.#dead.markDirty();
    });
    const hadMesh = this.#mesh !== undefined;
    this.#mesh = mesh;
    this.#assignedEndpoints = undefined;
    const nodeIDs = new Set(mesh.nodes.map(({ nodeID }) => nodeID));
    for (const nodeID of this.#detours.keys()) {
      if (!nodeIDs.has(nodeID)) this.#detours.delete(nodeID);
    }
    if (this.#isConnected && !this.#hasMesh) {
      const isHiding = this.#dead.silent().length > 0;
      this.#hasMesh = true;
      // The gossip may declare the last leader's node dead only after this session has begun.
      if (hadMesh || isHiding) this.#awaitNewLeader();
    }
    this.decide();
    this.#dead.markDirty();
  }

  /** Members that no packet reaches through the tunnel. */
  setTunnelless(nodeIDs: ReadonlySet<string>): void {
    this.#tunnelless = nodeIDs;
    this.#dead.markDirty();
  }

  /** The state of a member has changed. */
  noteMemberChange(): void {
    this.#dead.markDirty();
  }

  /** Notes whether the member's answer came directly. */
  noteAnswer(node: string, isDirect: boolean): void {
    const before = this.#detours.get(node) ?? 0;
    if (isDirect) this.#detours.delete(node);
    else this.#detours.set(node, before + 1);
    if (isDirect ? before >= DETOURS : before + 1 === DETOURS) this.#dead.markDirty();
  }

  /** Announcements that contradict the managers' mesh. */
  get disputed(): number {
    return this.#disputed;
  }

  /** Endpoints that managers know as starting. */
  starting(): ReadonlyMap<string, StartingTask> {
    return this.#assigned()?.starting ?? new Map();
  }

  /** The nodes' announcements and the results of this node's probes. Both are newer than the managers' mesh. */
  overrides(): EndpointOverrides {
    return this.#overrides;
  }

  /** Calls back when `overrides` has changed. */
  onOverrides(callback: () => void): void {
    this.#onOverrides = callback;
  }

  #awaitNewLeader(): void {
    const { clock } = this.#components;
    this.#judgesAloneUntil = clock.monotonic() + NEW_LEADER_MS;
    this.#newLeaderTimer?.cancel();
    this.#newLeaderTimer = clock.timer("gossip keep", NEW_LEADER_MS, () => this.#dead.markDirty());
  }

  /** Whether this node decides which nodes are dead: no manager does, or the manager has just returned. */
  #judgesAlone(): boolean {
    if (!this.#hasMesh || this.#components.clock.monotonic() < this.#judgesAloneUntil) return true;
    return this.#managersAre(DEAD);
  }

  #managersAre(states: ReadonlySet<MemberState>): boolean {
    const isOne = (nodeID: string) => states.has(this.#components.stateOf(nodeID) ?? "alive");
    return this.#managers.length > 0 && this.#managers.every(isOne);
  }

  /** Whether other nodes reach the node and this one does not. */
  #isReachedOnlyByOthers({ nodeID, down }: MeshNode): boolean {
    const isCutOff = (this.#detours.get(nodeID) ?? 0) >= DETOURS || this.#tunnelless.has(nodeID);
    const isDead = DEAD.has(this.#components.stateOf(nodeID) ?? "alive") && this.#judgesAlone();
    return isCutOff && down !== true && !isDead;
  }

  #suspects(): readonly Suspect[] {
    const judgesAlone = this.#judgesAlone();
    const isAsking = judgesAlone || this.#managersAre(DOUBTED);
    if (!isAsking && this.#detours.size + this.#tunnelless.size === 0) return [];
    return (this.#mesh?.nodes ?? []).flatMap((node) => {
      const { nodeID, index, overlayAddress } = node;
      const state = this.#components.stateOf(nodeID) ?? this.#assumedState(node);
      const isReachedOnlyByOthers = this.#isReachedOnlyByOthers(node);
      const isSuspect = isReachedOnlyByOthers || (isAsking && DOUBTED.has(state));
      const known = isSuspect ? this.#assigned()?.ofNode(index) : undefined;
      if (known === undefined) return [];
      const endpoints = known.endpoints.filter(
        ({ taskID, state }) => state !== "starting" || this.#ready.has(taskID),
      );
      const hidesSilent = isReachedOnlyByOthers || (judgesAlone && DEAD.has(state));
      return [
        {
          endpoints,
          overlayOnlyTasks: known.overlayOnlyTasks,
          overlayAddress,
          hidesSilent,
          isReachedOnlyByOthers,
        },
      ];
    });
  }

  /** The state of a node that the gossip does not know. */
  #assumedState({ nodeID, index }: MeshNode): MemberState {
    if (nodeID === this.#components.nodeID) return "alive";
    const isOnNode = (taskID: string) => this.#assigned()?.ofNode(index)?.taskIDs.has(taskID);
    return this.#hiddenBefore?.some(isOnNode) === false ? "alive" : "dead";
  }

  #assigned(): AssignedEndpoints | undefined {
    if (this.#mesh !== undefined) this.#assignedEndpoints ??= new AssignedEndpoints(this.#mesh);
    return this.#assignedEndpoints;
  }

  /** Computes `overrides` again. A node's announcement counts only for endpoints that managers have assigned to it. */
  decide(): void {
    const overrides = new Map<string, EndpointOverride>();
    const ready = this.#stillStarting();
    this.#disputed = 0;
    for (const { nodeID, index } of this.#mesh?.nodes ?? []) {
      const announced = this.#components.announcedBy(nodeID);
      if (announced.length === 0) continue;
      for (const endpoint of announced) {
        const { taskID, state } = endpoint;
        if (state === "ready") this.#noteReady(ready, endpoint, index);
        if (state === "ready" || this.#assigned()?.ofNode(index)?.taskIDs.has(taskID) !== true)
          continue;
        ready.delete(taskID);
        overrides.set(taskID, { state });
      }
    }
    this.#ready = ready;
    for (const [taskID, override] of ready) overrides.set(taskID, override);
    const silent = this.#silent(overrides);
    for (const [taskID, override] of silent) overrides.set(taskID, override);
    if (isDeepStrictEqual(overrides, this.#overrides)) return;
    if (silent.size > 0) {
      this.#components.log.info("endpoints that do not answer get no new connections", {
        tasks: [...silent.keys()],
      });
    }
    this.#overrides = overrides;
    this.#onOverrides();
  }

  /**
   * Endpoints that do not answer. If only this node does not reach their host, they live and the path may be repaired. They
   * keep their connections, and get new ones if their service has no others.
   */
  #silent(overrides: EndpointOverrides): EndpointOverrides {
    const overrideOf = (taskID: string): EndpointOverride => {
      const announced = overrides.get(taskID)?.state ?? "ready";
      if (this.#dead.isLost(taskID)) return { state: "gone", isLost: true };
      return { state: announced === "ready" ? "suspect" : announced };
    };
    const silent = new Map(this.#dead.silent().map((taskID) => [taskID, overrideOf(taskID)]));
    const cutOff = (this.#mesh?.nodes ?? []).filter((node) => this.#isReachedOnlyByOthers(node));
    if (this.#mesh === undefined || silent.size === 0 || cutOff.length === 0) return silent;
    const isServing = (taskID: string) =>
      !silent.has(taskID) && (overrides.get(taskID)?.state ?? "ready") === "ready";
    const needed = lastResorts(this.#mesh, isServing);
    for (const { index } of cutOff) {
      for (const taskID of this.#assigned()?.ofNode(index)?.taskIDs ?? []) {
        const isAnnouncedGone = overrides.get(taskID)?.state === "gone";
        if (needed.has(taskID) && !isAnnouncedGone) silent.delete(taskID);
        else if (silent.has(taskID) && !isAnnouncedGone) silent.set(taskID, { state: "draining" });
      }
    }
    return silent;
  }

  /** A ready task stays ready until managers report more about it, since its node stops repeating the announcement. */
  #stillStarting(): Map<string, EndpointOverride> {
    const starting = this.#assigned()?.starting;
    return new Map([...this.#ready].filter(([taskID]) => starting?.has(taskID) ?? true));
  }

  #noteReady(
    ready: Map<string, EndpointOverride>,
    endpoint: AnnouncedEndpoint,
    index: number,
  ): void {
    const assigned = this.#assigned()?.starting.get(endpoint.taskID);
    if (assigned === undefined) return;
    const { taskID, state, ports, ipv6Ports } = endpoint;
    if (isAsAssigned(endpoint, index, assigned)) ready.set(taskID, { state, ports, ipv6Ports });
    else this.#disputed++;
  }
}
