/**
 * The leader's side of all sessions. This file connects its parts, and passes on what changes in the store.
 *
 *     store ──▶ NodeUpdates ──▶ each node: the mesh, then its tasks
 *     each node ──▶ NodeFrames ──▶ reports to the store, confirmed revisions to NodeUpdates
 *     no heartbeat, or the gossip's suspicion ──▶ NodeLiveness ──▶ the node's state in the store
 */

import type { Clock } from "../../base/clock.ts";
import { isTemporary } from "../../base/errors.ts";
import type { NodeID } from "../../base/ids.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type EndpointProbe, tcpEndpointProbe } from "../../base/net/endpoint-probe.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import { hasNoTasksLeft, nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import { isTaskStateAtLeast, type Node, type Task } from "../../shared/cluster/objects.ts";
import type { KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import { meshOf } from "../../shared/mesh/mesh-table.ts";
import type { TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type {
  LogSubscription,
  MeshSurvey,
  NodeTrace,
  NodeUsage,
  TaskLogMessage,
} from "../../shared/protocol/assignment.ts";
import type { PublishLogsRequest } from "../../shared/protocol/gen/weft_pb.ts";
import type { ImageSource } from "../../shared/protocol/image-transfer.ts";
import { rootsOf } from "../ca/cluster-ca.ts";
import { memberOf } from "../ca/node-ca.ts";
import { isRebalancingProgress } from "../store/queries/rebalancing.ts";
import type { Change, Store, StoreEvent } from "../store/store.ts";
import { Attachments } from "./attachments.ts";
import { challengesAnswered } from "./challenge-wait.ts";
import { ImageBroker } from "./images/image-broker.ts";
import { changesImageUses } from "./images/image-uses.ts";
import { KernelSurvey } from "./kernel-survey.ts";
import { KeySpread } from "./key-spread.ts";
import { LogBroker } from "./log-broker.ts";
import { managersIn, trustIn } from "./manager-facts.ts";
import { isWaitedFor, runningEndpoints } from "./mesh/queries.ts";
import { type AcceptedStream, NodeFrames } from "./node-frames.ts";
import type { NodeSession } from "./node-session.ts";
import { NodeUpdates } from "./node-updates.ts";
import { Heartbeats } from "./nodes/heartbeat.ts";
import { NodeLiveness } from "./nodes/liveness.ts";
import type { Absence } from "./nodes/liveness-step.ts";
import { NetworkDiagnosis } from "./nodes/network-diagnosis.ts";
import { addSilence, markAllUnknown } from "./nodes/node-writes.ts";
import { StateWriter } from "./nodes/state-writer.ts";
import { RelayBroker } from "./relay-broker.ts";
import { ReportWriter } from "./report-writer.ts";
import { awaitRoutes } from "./route-wait.ts";
import { DriverSecrets } from "./secrets/driver-secrets.ts";
import { UsageSurvey } from "./usage-survey.ts";
import { VolumeRequests } from "./volume-requests.ts";

export interface DispatcherComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  /** This manager's own node. */
  readonly nodeID?: string;
  readonly probe?: EndpointProbe;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
  /** The images of this host's Engine. */
  readonly imageSource: ImageSource;
  /** A node has left the cluster. It knows the gossip's keys, so they must change. */
  readonly onGone?: () => void;
  /** IDs of the tasks that a node has announced as gone in the gossip. */
  readonly goneTasks?: (nodeID: string) => readonly string[];
  /** Whether this manager's gossip has the node as alive. */
  readonly isAliveInGossip?: (nodeID: string) => boolean;
}

export class Dispatcher implements Startable {
  readonly images: ImageBroker;
  /** The connections between managers' APIs and the tasks' nodes. */
  readonly relays: RelayBroker;
  readonly volumes: VolumeRequests;
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  /** The sessions, by node. Writer: NodeFrames. */
  readonly #sessions = new Map<string, NodeSession>();
  readonly #heartbeats: Heartbeats;
  readonly #liveness: NodeLiveness;
  readonly #stateWriter: StateWriter;
  readonly #attachments: Attachments;
  readonly #driverSecrets: DriverSecrets;
  readonly #updates: NodeUpdates;
  readonly #reports: ReportWriter;
  readonly #logs: LogBroker;
  readonly #usage: UsageSurvey;
  readonly #survey: KernelSurvey;
  readonly #diagnosis: NetworkDiagnosis;
  readonly #keys = new KeySpread();
  readonly #frames: NodeFrames;
  #unsubscribe: (() => void) | undefined;

  constructor(components: DispatcherComponents) {
    const { store, clock, log } = components;
    const { probe = tcpEndpointProbe, plugins } = components;
    const sessions = this.#sessions;
    this.#store = store;
    this.#clock = clock;
    this.#log = log;
    this.#heartbeats = new Heartbeats(store, components.nodeID, sessions);
    this.#reports = new ReportWriter({ store, clock, log });
    this.#survey = new KernelSurvey(clock);
    this.#diagnosis = new NetworkDiagnosis(components);
    this.#stateWriter = new StateWriter(store, log);
    this.#attachments = new Attachments(store);
    this.#logs = new LogBroker({ store, clock, sessionOf: (nodeID) => sessions.get(nodeID) });
    this.relays = new RelayBroker({ store, clock, sessionOf: (nodeID) => sessions.get(nodeID) });
    this.#usage = new UsageSurvey(clock);
    this.volumes = new VolumeRequests(clock, sessions);
    const { imageSource: source, nodeID: ownID } = components;
    this.images = new ImageBroker({ store, clock, log, sessions, source, nodeID: ownID });
    this.#liveness = new NodeLiveness({
      clock,
      probe,
      timing: (nodeID) => this.#heartbeats.timing(nodeID),
      endpoints: (nodeID) => runningEndpoints(store.view(), nodeID),
      goneTasks: components.goneTasks ?? (() => []),
      hostAddress: (nodeID) => store.view().get("node", nodeID as NodeID)?.ingressAddress,
      hasMesh: () =>
        managersIn(store.view()).some(
          ({ nodeId = "" }) => (sessions.get(nodeId)?.applied ?? 0) > 0,
        ),
      isWaitedFor: (nodeID) => isWaitedFor(store.view(), nodeID),
      hasNoTasksLeft: (nodeID) => hasNoTasksLeft(store.view().get("node", nodeID as NodeID)),
      onShortSilence: (nodeID, ms) => this.#onShortSilence(nodeID, ms),
      onAbsence: (nodeID, absence) => this.#onAbsence(nodeID, absence),
      onEvidence: (nodeID) => this.#updates.markNode(nodeID),
      requestHeartbeat: (nodeID) => {
        sessions.get(nodeID)?.answerHeartbeat({ ...this.#heartbeats.answer(nodeID), nextMs: 0 });
      },
    });
    const [liveness, attachments] = [this.#liveness, this.#attachments];
    const driverSecrets = new DriverSecrets({
      plugins,
      clock,
      log,
      onAnswer: (nodeID) => this.#updates.markSession(nodeID),
      onRejected: (task, reason) => this.#reject(task, reason),
    });
    this.#driverSecrets = driverSecrets;
    this.#updates = new NodeUpdates({
      store,
      clock,
      log,
      sessions,
      liveness,
      attachments,
      driverSecrets,
    });
    this.#frames = new NodeFrames({
      store,
      clock,
      log,
      sessions,
      liveness,
      attachments,
      updates: this.#updates,
      heartbeats: this.#heartbeats,
      stateWriter: this.#stateWriter,
      reports: this.#reports,
      diagnosis: this.#diagnosis,
      survey: this.#survey,
      logs: this.#logs,
      relays: this.relays,
      usage: this.#usage,
      volumes: this.volumes,
      images: this.images,
      keys: this.#keys,
      onGone: components.onGone ?? (() => {}),
    });
  }

  /**
   * Starts the dispatcher. After an election the stored states are recent, and hold while the nodes reconnect. The only
   * manager, or a forced one, may have been off for long, so it marks all nodes `unknown`.
   */
  async start({ isElected = false, mayBeOld = false } = {}): Promise<void> {
    // Comes first. Any write starts a pass, which would otherwise expect no confirmations and release every stopping task.
    for (const node of this.#store.view().list("node")) this.#watchStored(node, isElected);
    this.#unsubscribe = this.#store.subscribe((event) => this.#onEvent(event));
    try {
      if (!isElected) await markAllUnknown(this.#store, { mayBeOld });
      await this.#attachments.releaseOrphans();
    } catch (error) {
      // The manager starts in spite of a full disk. Nodes that do not return are detected by their silence.
      if (!isTemporary(error)) throw error;
      this.#log.error("the nodes' states are not updated", { error });
    }
    this.#updates.markAll();
    this.#diagnosis.start();
  }

  /** Begins to watch a node in the state that the previous leader has stored. */
  #watchStored(node: Node, isElected: boolean): void {
    const state = nodeStateOf(node);
    const awayMs = Math.max(0, this.#clock.now() - Date.parse(node.updatedAt));
    switch (state.kind) {
      case "ready":
        return this.#liveness.remember(node.id, isElected ? "ready" : "awaited");
      case "never connected":
        if (state.hasTimedOut) return this.#liveness.remember(node.id, "unreachable", { awayMs });
        return this.#liveness.remember(node.id, "awaited");
      case "reconnecting":
      case "daemon away":
      case "Engine away":
        return this.#liveness.remember(node.id, "awaited");
      case "unreachable":
        return this.#liveness.remember(node.id, state.isHung ? "hung" : "unreachable", {
          awayMs,
          isSuspected: state.isSuspected,
        });
      case "left":
      case "removed":
        return;
    }
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#liveness.stop();
    this.relays.stop();
    this.images.stop();
    this.#frames.stop();
    this.#sessions.clear();
    await this.#updates.stop();
    this.#driverSecrets.stop();
    await this.#stateWriter.stop();
    await this.#diagnosis.stop();
    await this.#reports.stop();
  }

  /** Ends a task that its node does not know yet. */
  #reject(task: Task, reason: string): void {
    const { id, nodeID = "", status } = task;
    if (isTaskStateAtLeast(status.state, "accepted")) return;
    const timestamp = new Date(this.#clock.now()).toISOString();
    const rejected = { ...status, state: "rejected", timestamp, err: reason } as const;
    const report = { nodeID, statuses: [{ taskID: id, status: rejected }] };
    this.#reports.submit(report).catch((error: unknown) => {
      const service = task.serviceAnnotations.name;
      this.#log.warn("the task is rejected later", { service, taskID: id, error });
    });
  }

  /** Starts the session of a node's new stream. */
  accept(accepted: AcceptedStream): void {
    this.#frames.accept(accepted);
  }

  /** Receives a node's log lines for one subscription. */
  async publishLogs(
    identity: NodeIdentity,
    requests: AsyncIterable<PublishLogsRequest>,
  ): Promise<void> {
    memberOf(this.#store.view(), identity);
    await this.#logs.publish(identity.nodeID, requests);
  }

  /** Log lines of the tasks, from all nodes that run them. Ends after the last line, or with the signal. */
  logs(
    subscription: LogSubscription,
    signal: AbortSignal,
  ): AsyncIterable<readonly TaskLogMessage[]> {
    return this.#logs.logs(subscription, signal);
  }

  /** The CPU and memory of tasks, by node. Nodes without a session are missing. */
  surveyUsage(): Promise<ReadonlyMap<string, NodeUsage>> {
    return this.#usage.ask(this.#sessions.values());
  }

  /** The number of open sessions. */
  get sessions(): number {
    return this.#sessions.size;
  }

  /** The mesh in the nodes' kernels, read back, beside the managers' mesh. */
  async surveyMesh(what: KernelQuestion = "all"): Promise<MeshSurvey> {
    const answers = await this.#survey.ask(this.#sessions.values(), what);
    const kernels = new Map([...answers].map(([id, kernel]) => [id, this.#atNewest(id, kernel)]));
    return { mesh: meshOf(this.#updates.mesh), kernels };
  }

  /** A node's answer with the revision of the newest mesh that its kernel has. */
  #atNewest<T extends { readonly revision: number }>(nodeID: string, answer: T): T {
    const { revision } = answer;
    return { ...answer, revision: this.#sessions.get(nodeID)?.newestAt(revision) ?? revision };
  }

  /** Sends the gossip's keys to all nodes. Resolves when every node with a session has them. */
  setGossipKeys(keys: readonly Uint8Array[]): Promise<void> {
    return this.#keys.send(keys, this.#sessions);
  }

  /** Resolves when all nodes answer ACME's challenges for these names, or after a time limit. */
  challengesAnswered(hosts: readonly string[], signal: AbortSignal): Promise<void> {
    const components = { store: this.#store, clock: this.#clock, sessions: this.#sessions };
    return challengesAnswered({ ...components, mesh: () => this.#updates.mesh }, hosts, signal);
  }

  /** Waits for the nodes to apply the routes of these services. Resolves with the nodes that have not. */
  awaitRoutes(serviceIDs: readonly string[]): Promise<readonly Node[]> {
    const components = { store: this.#store, clock: this.#clock, sessions: this.#sessions };
    return awaitRoutes({ ...components, mesh: () => this.#updates.mesh }, serviceIDs);
  }

  /** The gossip of this manager's own node suspects a member, or has declared it dead. */
  onMembership(nodeID: string, change: "suspected" | "dead"): void {
    if (change === "suspected") this.#liveness.suspected(nodeID);
    else this.#liveness.declaredDead(nodeID);
  }

  /** The path of a packet through the node. */
  async traceOn(nodeID: string, packet: TraceQuestion): Promise<NodeTrace> {
    const session = this.#sessions.get(nodeID);
    const trace = session === undefined ? undefined : await this.#survey.askTrace(session, packet);
    const { revision } = this.#updates.mesh;
    return trace === undefined ? { revision } : { trace: this.#atNewest(nodeID, trace), revision };
  }

  #onAbsence(nodeID: string, absence: Absence): void {
    // A silent node whose endpoints answer is judged repeatedly. One warning is enough.
    const known = this.#store.view().get("node", nodeID as NodeID)?.status.state;
    const level = known === absence.kind ? "debug" : "warn";
    this.#log[level]("node does not answer", {
      nodeID,
      verdict: absence.kind,
      why: absence.message,
    });
    this.#sessions.get(nodeID)?.cut();
    this.#stateWriter.set(nodeID, absence);
  }

  /** Records a node's short silence. The record only serves a remark, so a failed write is not repeated. */
  #onShortSilence(nodeID: string, ms: number): void {
    const silence = { endedAt: new Date(this.#clock.now()).toISOString(), ms: Math.round(ms) };
    this.#log.info("node answers again", { nodeID, silentMs: silence.ms });
    addSilence(this.#store, nodeID, silence).catch((error: unknown) => {
      this.#log.debug("a node's silence is not stored", { nodeID, error });
    });
  }

  #onEvent(event: StoreEvent): void {
    for (const change of event.changes) {
      if (isRebalancingProgress(change)) continue;
      this.#updates.markChange(change);
      if (change.kind === "cluster") this.#onCluster(change);
      if (changesImageUses(change)) this.images.providers.markDirty();
      if (change.kind === "network") this.#diagnosis.markDirty();
      if (change.kind !== "node") continue;
      const { object } = change;
      this.#updates.markNode(object.id);
      this.#diagnosis.markDirty();
      // A join can fail before the first session. Without a watch, the node would stay `unknown` for ever.
      if (change.action === "create" && nodeStateOf(object).kind === "never connected")
        this.#liveness.remember(object.id, "awaited");
      if (change.action === "remove") this.#frames.onNodeRemoved(object);
      if (change.action !== "update") continue;
      const { old } = change;
      if (old.spec.role !== object.spec.role) {
        this.#sessions.get(object.id)?.setRole(object.spec.role);
      }
      // Otherwise nodes would look for a moved manager at its old address.
      if (old.managerStatus?.addr !== object.managerStatus?.addr) {
        for (const session of this.#sessions.values())
          session.setManagers(managersIn(this.#store.view()));
      }
    }
  }

  /**
   * Passes on a change of the cluster's settings. Nodes must know a new heartbeat period before it applies to them. The
   * root may have changed as well.
   */
  #onCluster(change: Change & { readonly kind: "cluster" }): void {
    const old = change.action === "update" ? rootsOf(change.old).join("") : "";
    const isOtherRoot = old !== rootsOf(change.object).join("");
    for (const session of this.#sessions.values()) {
      session.answerHeartbeat(this.#heartbeats.answer(session.nodeID));
      if (isOtherRoot) session.setTrust(trustIn(this.#store.view()));
    }
  }
}
