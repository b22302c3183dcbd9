/**
 * Keeps each node up to date over its session: first the mesh, then its tasks. A task that must stop is delayed until no
 * node forwards new connections to it.
 *
 * A pass takes as long as the changes since the last one, and may be repeated at any time.
 */

import { setImmediate } from "node:timers/promises";
import type { Clock, Timer } from "../../base/clock.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import type { TaskID } from "../../base/ids.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { REJOIN_MS_MAX } from "../../shared/cluster/nodes/failure-times.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { TunnelKeys } from "../../shared/protocol/assignment.ts";
import type { NodeCertificates } from "../../shared/protocol/host-certificates.ts";
import { awaitedDirectories, mayAwaitDirectories } from "../local-volumes/awaited-directories.ts";
import { concernsCertificates } from "../store/queries/route-certificates.ts";
import { devicePathsOfService, wantedDevices } from "../store/queries/wanted-devices.ts";
import { changesRestores, restoredVolumes } from "../store/records/snapshot-records.ts";
import type { Change, Snapshot, Store } from "../store/store.ts";
import type { Attachments } from "./attachments.ts";
import { DirtySet, type TakenChanges } from "./dirty-set.ts";
import { updateTunnelKeys } from "./encryption/keyed-nodes.ts";
import type { LastTasks } from "./mesh/endpoint-state.ts";
import type { Oversized } from "./mesh/frames.ts";
import { nodesBetween, updateLast } from "./mesh/last-tasks.ts";
import { type ClusterMesh, NO_CLUSTER_MESH, updateMesh } from "./mesh/mesh-of-store.ts";
import { networksShownTo, overlaysOfNode, stoppingEndpoints } from "./mesh/queries.ts";
import { assignmentsOfNode, payloadsOfNode } from "./node-assignments.ts";
import { updateCertificates } from "./node-certificates.ts";
import type { NodeSession } from "./node-session.ts";
import type { NodeLiveness } from "./nodes/liveness.ts";
import { RemovalPause } from "./removal-pause.ts";
import type { DriverSecrets } from "./secrets/driver-secrets.ts";
import { StopDelays } from "./stop-delays.ts";

/** The number of logged problems. Beyond it the list is cleared, and problems that persist are logged again. */
const PROBLEMS_MAX = 1_000;
/**
 * The number of sessions from which changes of nodes are collected. Each change of the mesh costs a message to every node,
 * and its confirmation. With this many sessions or more, changes of nodes are collected for NODES_MS, multiplied by the
 * number of sessions. Otherwise the cost of a join would grow with the cluster.
 */
const MANY_SESSIONS = 50;
const NODES_MS = 1;

export interface NodeUpdatesComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sessions: ReadonlyMap<string, NodeSession>;
  readonly liveness: Pick<NodeLiveness, "evidence" | "isLate" | "expectedUntil">;
  readonly attachments: Pick<Attachments, "answers">;
  readonly driverSecrets: DriverSecrets;
}

export class NodeUpdates {
  readonly #components: NodeUpdatesComponents;
  readonly #loop: Reconciler;
  readonly #delays: StopDelays;
  readonly #removals: RemovalPause;
  readonly #changes = new DirtySet();
  #mesh = NO_CLUSTER_MESH;
  #tunnelKeys: TunnelKeys | undefined;
  #certificates: NodeCertificates | undefined;
  #areCertificatesDirty = true;
  /** The devices that services name. Undefined if they may have changed. Finding them reads all services. */
  #devices: readonly string[] | undefined;
  /** The same for the directories for which tasks wait. Finding them reads all tasks. */
  #directories: readonly string[] | undefined;
  /** Tasks in the mesh that must stop. */
  #stopping: readonly TaskID[] = [];
  #last: LastTasks = new Map();
  /** Texts of the problems that are logged, by subject. */
  readonly #problems = new Map<string, string>();
  /** The time of the last change of nodes in the mesh. */
  #nodesAt = Number.NEGATIVE_INFINITY;
  #nodesTimer: Timer | undefined;

  constructor(components: NodeUpdatesComponents) {
    const { store, clock, log } = components;
    this.#components = components;
    this.#delays = new StopDelays({ store, clock, log, onDue: () => this.markDirty() });
    this.#removals = new RemovalPause({ store, clock, onOver: () => this.markDirty() });
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => log.error("sessions are not updated", { error }),
    });
  }

  async stop(): Promise<void> {
    this.#nodesTimer?.cancel();
    this.#removals.stop();
    await Promise.all([this.#delays.stop(), this.#loop.stop()]);
  }

  /** The mesh of the last pass. */
  get mesh(): ClusterMesh {
    return this.#mesh;
  }

  /** Starts a pass without a change in the store, as after the end of a session or of a delay. */
  markDirty(): void {
    this.#loop.markDirty();
  }

  /**
   * A node has confirmed a revision. Only stopping tasks wait for that. Without this check, each of a thousand nodes would
   * cause a pass over all sessions after each change of the mesh.
   */
  onConfirmed(): void {
    if (this.#delays.isDelaying) this.markDirty();
  }

  markAll(): void {
    this.#changes.markAll();
    this.#devices = undefined;
    this.#directories = undefined;
    this.markDirty();
  }

  markChange(change: Change): void {
    this.#changes.markChange(change);
    if (concernsCertificates(change)) this.#areCertificatesDirty = true;
    if (concernsDevices(change)) this.#devices = undefined;
    if (concernsDirectories(change) || changesRestores(change)) this.#directories = undefined;
    if (!this.#removals.delays(change)) this.markDirty();
  }

  /** Marks as changed the node's own entry in the mesh, and its endpoints. */
  markNode(nodeID: string): void {
    this.#changes.markNode(nodeID, this.#components.store.view());
    this.markDirty();
  }

  /** Notes that the node may lack updates. */
  markSession(nodeID: string): void {
    this.#changes.markSession(nodeID);
    this.markDirty();
  }

  async #pass(): Promise<void> {
    const { store, sessions, liveness, attachments, driverSecrets } = this.#components;
    const snapshot = store.view();
    const changes = this.#takeChanges();
    const before = this.#mesh;
    const evidence = liveness.evidence();
    const onDamage = this.#onDamage;
    const serving = { lost: evidence.lost, onDamage };
    const last = updateLast(this.#last, snapshot, serving, changes.mesh);
    if (changes.sessions !== "all") {
      for (const nodeID of nodesBetween(this.#last, last)) changes.sessions.add(nodeID);
    }
    this.#last = last;
    this.#mesh = updateMesh(before, snapshot, { ...evidence, last, onDamage }, changes.mesh);
    this.#tunnelKeys = updateTunnelKeys(this.#tunnelKeys, snapshot);
    if (this.#areCertificatesDirty)
      this.#certificates = updateCertificates(
        this.#certificates,
        snapshot,
        this.#components.clock.now(),
      );
    this.#areCertificatesDirty = false;
    this.#devices ??= wantedDevices(snapshot);
    this.#directories ??= [
      ...new Set([...awaitedDirectories(snapshot), ...restoredVolumes(snapshot)]),
    ];
    // A task may have to stop without a change of the mesh, if it was draining before.
    const areTasksDirty = changes.mesh === "all" || changes.mesh.serviceIDs.size > 0;
    if (this.#mesh !== before || areTasksDirty)
      this.#stopping = stoppingEndpoints(snapshot, this.#mesh);
    const areNetworksDirty =
      changes.sessions === "all" || changes.mesh === "all" || changes.mesh.networkIDs.size > 0;
    for (const session of sessions.values()) {
      const { nodeID } = session;
      session.isBehind = liveness.isLate(nodeID) || isReturning(snapshot, nodeID);
      if (session.isBehind) {
        this.#changes.markSession(nodeID);
        continue;
      }
      if (changes.sessions === "all" || changes.sessions.has(session.nodeID)) {
        session.overlayIDs = overlaysOfNode(snapshot, session.nodeID);
      }
      if (this.#certificates !== undefined) session.syncCertificates(this.#certificates);
      session.syncMesh(this.#mesh);
      if (this.#tunnelKeys !== undefined) session.syncTunnelKeys(this.#tunnelKeys);
      session.syncWantedDevices(this.#devices);
      session.syncAwaitedDirectories(this.#directories);
      if (areNetworksDirty || changes.sessions.has(nodeID)) {
        session.syncNetworks(networksShownTo(snapshot, session.overlayIDs));
      }
    }
    const delayed = this.#updateDelays(snapshot, changes.sessions);
    for (const session of sessions.values()) {
      if (session.isBehind) continue;
      if (changes.sessions !== "all" && !changes.sessions.has(session.nodeID)) continue;
      const assigned = assignmentsOfNode(snapshot, session.nodeID, { delayed, last, onDamage });
      const { tasks, payloads } = driverSecrets.complete(snapshot, session.nodeID, {
        tasks: assigned,
        payloads: payloadsOfNode(snapshot, assigned),
      });
      session.syncAssignments(tasks, payloads);
      const answers = attachments.answers(snapshot, session.nodeID);
      for (const answer of answers) session.answerAttach(answer);
      // With many nodes and tasks, heartbeats and reports are read in between.
      await setImmediate();
    }
    driverSecrets.keepNodes(sessions);
  }

  /** Leaves changes of nodes for a later pass if the last ones were sent recently. Other changes do not wait. */
  #takeChanges(): TakenChanges {
    const changes = this.#changes.take();
    const { mesh } = changes;
    if (mesh === "all" || mesh.nodeIDs.size === 0) return changes;
    const { clock, sessions } = this.#components;
    const now = clock.monotonic();
    const pauseMs = sessions.size < MANY_SESSIONS ? 0 : NODES_MS * sessions.size;
    const isAlone = mesh.serviceIDs.size === 0 && mesh.networkIDs.size === 0;
    const waitMs = this.#nodesAt + pauseMs - now;
    if (!isAlone || waitMs <= 0) {
      this.#nodesAt = now;
      return changes;
    }
    this.#changes.postponeNodes(mesh.nodeIDs);
    this.#nodesTimer?.cancel();
    this.#nodesTimer = clock.timer("mesh nodes", waitMs, () => this.markDirty());
    return { ...changes, mesh: { ...mesh, nodeIDs: new Set() } };
  }

  /** The tasks that may not stop yet. Adds the nodes of released tasks to `nodeIDs`. */
  #updateDelays(snapshot: Snapshot, nodeIDs: Set<string> | "all"): ReadonlySet<TaskID> {
    const { sessions } = this.#components;
    const { delayed, released } = this.#delays.update(snapshot, {
      stopping: this.#stopping,
      isLast: (taskID) => snapshot.get("task", taskID)?.status.renewed === true,
      revision: this.#mesh.revision,
      applied: [...sessions.values()].map(({ confirmed }) => confirmed),
      expectedUntil: this.#expectedUntil(),
    });
    for (const taskID of released) {
      const nodeID = snapshot.get("task", taskID)?.nodeID;
      if (nodeID !== undefined && nodeIDs !== "all") nodeIDs.add(nodeID);
    }
    return delayed;
  }

  /** The time until which members without a session are likely to return. 0 if there are none. */
  #expectedUntil(): number {
    const { sessions, liveness, store } = this.#components;
    const missing = [...liveness.expectedUntil(REJOIN_MS_MAX)].filter(([nodeID]) => {
      const node = sessions.has(nodeID) ? undefined : store.view().get("node", nodeID);
      // A node that has never connected forwards no connection.
      return node !== undefined && nodeStateOf(node).kind !== "never connected";
    });
    return missing.reduce((latest, [, until]) => Math.max(latest, until), 0);
  }

  /** Logs the services and tasks that are too large for a message, once for all sessions. */
  onOversized(oversized: readonly Oversized[]): void {
    for (const { name, bytes } of oversized) {
      const advice = "reduce its ports, allowed networks, labels or environment";
      const text = `${bytes} bytes are more than a message to a node may have: ${advice}`;
      this.#onDamage(name, new InvalidParameterError(text));
    }
  }

  /** Logs each problem once, although every pass finds it again. */
  readonly #onDamage = (subject: string, error: unknown): void => {
    const text = messageOf(error);
    if (this.#problems.get(subject) === text) return;
    if (this.#problems.size >= PROBLEMS_MAX) this.#problems.clear();
    this.#problems.set(subject, text);
    this.#components.log.error(`${subject} is not sent to the nodes`, { error });
  };
}

/**
 * Whether the node has a session, while the store still has it as unreachable. The mesh lacks its tasks until then. With
 * that mesh, the node would reset its clients' connections.
 */
function isReturning(snapshot: Snapshot, nodeID: string): boolean {
  return nodeStateOf(snapshot.get("node", nodeID)).kind === "unreachable";
}

function concernsDevices(change: Change): boolean {
  if (change.kind !== "service") return false;
  const versions = change.action === "update" ? [change.object, change.old] : [change.object];
  return versions.some((service) => devicePathsOfService(service).length > 0);
}

function concernsDirectories(change: Change): boolean {
  if (change.kind !== "task") return false;
  const versions = change.action === "update" ? [change.object, change.old] : [change.object];
  return versions.some(mayAwaitDirectories);
}
