/**
 * The managers' end of the nodes' streams: opens and closes sessions, and handles each frame that a node sends. It is the only
 * writer of the table of sessions.
 */

import { type Clock, within } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  isTemporary,
  messageOf,
} from "../../base/errors.ts";
import type { NodeID } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { plainText } from "../../base/text/plain-text.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { STATUS_MESSAGES } from "../../shared/cluster/stored-texts.ts";
import { STATUSES_PER_REPORT_MAX } from "../../shared/protocol/assignment.ts";
import type { AgentFrame, Attach, Hello, Report } from "../../shared/protocol/gen/weft_pb.ts";
import { refuseOldRelease } from "../../shared/protocol/old-releases.ts";
import { decodeDescription, decodeVolumeWriter } from "../../shared/protocol/wire/objects.ts";
import {
  decodePeerProblems,
  decodePortProblems,
  decodeStatuses,
} from "../../shared/protocol/wire/status.ts";
import { memberOf } from "../ca/node-ca.ts";
import { nodeAddressesOf } from "../store/queries/underlay.ts";
import type { Store } from "../store/store.ts";
import type { Attachments } from "./attachments.ts";
import type { ImageBroker } from "./images/image-broker.ts";
import type { KernelSurvey } from "./kernel-survey.ts";
import type { KeySpread } from "./key-spread.ts";
import type { LogBroker } from "./log-broker.ts";
import { managersIn, trustIn } from "./manager-facts.ts";
import { NodeSession, type SessionStream } from "./node-session.ts";
import type { NodeUpdates } from "./node-updates.ts";
import type { Heartbeats } from "./nodes/heartbeat.ts";
import type { NodeLiveness } from "./nodes/liveness.ts";
import type { NetworkDiagnosis } from "./nodes/network-diagnosis.ts";
import type { StateWriter } from "./nodes/state-writer.ts";
import type { RelayBroker } from "./relay-broker.ts";
import type { ReportWriter } from "./report-writer.ts";
import type { UsageSurvey } from "./usage-survey.ts";
import type { VolumeRequests } from "./volume-requests.ts";

/**
 * The number of a node's reports that may be under way. Weft's agent has four reports under way at most. A node with more
 * loses its session, because the store cannot keep up.
 */
const REPORTS_UNACKNOWLEDGED_MAX = 64;
/**
 * The time within which a node with a living session answers. If it does not, a connection from another address is the
 * same node after a move. If it does, the other host is a copy.
 */
const ANSWER_MS = 1_000;
/** The number of unwritten changes of a node's attachments. A node with more loses its session. */
const UNWRITTEN_MAX = 1_024;
/** The length at which a version of Weft is cut. */
const VERSION_LENGTH_MAX = 64;

/** A node's stream from the server. */
export interface AcceptedStream {
  readonly stream: SessionStream;
  readonly identity: NodeIdentity;
  readonly remoteAddress: string;
  readonly cutConnection: () => void;
}

export interface NodeFramesComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly sessions: Map<string, NodeSession>;
  readonly updates: NodeUpdates;
  readonly liveness: NodeLiveness;
  readonly heartbeats: Heartbeats;
  readonly stateWriter: StateWriter;
  readonly reports: ReportWriter;
  readonly attachments: Attachments;
  readonly diagnosis: NetworkDiagnosis;
  readonly survey: KernelSurvey;
  readonly logs: LogBroker;
  readonly relays: RelayBroker;
  readonly usage: UsageSurvey;
  readonly volumes: VolumeRequests;
  readonly images: ImageBroker;
  readonly keys: KeySpread;
  /** A node has left the cluster, or was removed. */
  readonly onGone: () => void;
}

export class NodeFrames {
  readonly #components: NodeFramesComponents;
  /** All streams, also those that have no welcome yet. */
  readonly #accepted = new Set<NodeSession>();
  #isStopped = false;

  constructor(components: NodeFramesComponents) {
    this.#components = components;
  }

  /** Starts the session of a node's new stream. */
  accept(accepted: AcceptedStream): void {
    const { stream, identity } = accepted;
    const { updates, log } = this.#components;
    const session = new NodeSession(stream, {
      nodeID: identity.nodeID,
      remoteAddress: accepted.remoteAddress,
      cutConnection: accepted.cutConnection,
      onWritable: () => updates.markSession(identity.nodeID),
      onOversized: (oversized) => updates.onOversized(oversized),
    });
    this.#accepted.add(session);
    stream.on("data", (frame: AgentFrame) => {
      this.#onFrame(session, accepted, frame).catch((error: unknown) => {
        log.warn("session ended", { nodeID: session.nodeID, error });
        session.fail(error);
      });
    });
    stream.on("error", (error: unknown) => {
      log.debug("session failed", { nodeID: session.nodeID, error });
    });
    stream.on("cancelled", () => this.#onClosed(session));
    stream.on("close", () => this.#onClosed(session));
    stream.on("end", () => {
      session.end();
      this.#onClosed(session);
    });
    if (this.#isStopped) session.end();
  }

  /** Ends all sessions. One that opened later would answer heartbeats, so its node would never look for the new leader. */
  stop(): void {
    this.#isStopped = true;
    for (const session of this.#accepted) session.end();
  }

  async #onFrame(session: NodeSession, accepted: AcceptedStream, frame: AgentFrame): Promise<void> {
    const { liveness, sessions, updates, stateWriter } = this.#components;
    const { kind } = frame;
    if (kind.case === "hello") {
      await this.#onHello(session, accepted, kind.value);
      return;
    }
    // Without a hello there is no session yet. A newer stream of the same node may also have replaced this one.
    if (sessions.get(session.nodeID) !== session) return;
    session.noteFrame();
    const isBack = liveness.onFrame(session.nodeID);
    if (session.isBehind) updates.markSession(session.nodeID);
    // Both run at once, because the next frame may have arrived and must not overtake this one.
    await Promise.all([
      isBack ? stateWriter.setReachable(session.nodeID) : undefined,
      this.#onMessage(session, kind),
    ]);
  }

  async #onMessage(
    session: NodeSession,
    kind: Exclude<AgentFrame["kind"], { readonly case: "hello" }>,
  ): Promise<void> {
    const { attachments, diagnosis, heartbeats, keys, survey, updates } = this.#components;
    switch (kind.case) {
      case "report":
        await this.#onReport(session, kind.value);
        break;
      case "heartbeat":
        diagnosis.noteClock(session.nodeID, Number(kind.value.clockMs));
        session.answerHeartbeat(heartbeats.answer(session.nodeID));
        break;
      case "resync":
        session.forgetSent();
        updates.markSession(session.nodeID);
        break;
      case "kernelMesh":
        survey.onAnswer(session.nodeID, kind.value);
        break;
      case "traceAnswer":
        survey.onTrace(session.nodeID, kind.value);
        break;
      case "usage":
        this.#components.usage.onAnswer(session.nodeID, kind.value);
        break;
      case "volumesAnswer":
        this.#components.volumes.onAnswer(session.nodeID, kind.value);
        break;
      case "heldImages":
        this.#components.images.providers.onAnswer(session, kind.value);
        break;
      case "gossipKeysInstalled":
        keys.onInstalled(session, kind.value.generation);
        break;
      case "attach":
        await this.#writing(session, () => this.#onAttach(session, kind.value));
        break;
      case "detach":
        await this.#writing(session, () =>
          attachments.release(session.nodeID, kind.value.attachmentIds),
        );
        break;
      case "holder":
        await this.#writing(session, () => attachments.noteHolder(session.nodeID, kind.value));
        break;
      case "leave":
        await this.#onLeave(session);
        break;
      case undefined:
        // A newer node's frame that this manager does not know.
        break;
      default:
        kind satisfies never;
    }
  }

  async #onHello(session: NodeSession, accepted: AcceptedStream, hello: Hello): Promise<void> {
    const {
      diagnosis,
      heartbeats,
      keys,
      liveness,
      log,
      logs,
      sessions,
      store,
      updates,
      stateWriter,
    } = this.#components;
    // Other nodes may have returned together with this one. They must be in the mesh that it gets.
    const hasSearched = await liveness.findReturned(session.nodeID);
    if (hasSearched || stateWriter.hasUnwrittenBeside(session.nodeID)) await stateWriter.idle();
    if (await this.#isCopy(session)) return;
    if (session.isEnded) return;
    const known = this.#admit(session, accepted);
    if (known === undefined) return;
    const version = versionOfNode(hello.version);
    session.version = version;
    const description = { ...decodeDescription(hello.description), version };
    const addresses = nodeAddressesOf(hello, accepted.remoteAddress);
    const report = { addresses, description, writers: hello.volumeWriters.map(decodeVolumeWriter) };
    liveness.connected(session.nodeID);
    // `docker swarm join` ends with the welcome, and the next command may name the node.
    const isNew = known.description === undefined;
    if (isNew) {
      await stateWriter.setReachable(known.id, report);
      if (session.isEnded) return liveness.closed(session.nodeID);
    }
    // Changes during that write have reached only the open sessions, so the store is read again.
    const node = this.#admit(session, accepted);
    if (node === undefined) return;
    const snapshot = store.view();
    sessions.get(session.nodeID)?.cut();
    sessions.set(session.nodeID, session);
    logs.sessionOpened(session.nodeID);
    session.welcome(node.spec.role, managersIn(snapshot), heartbeats.answer(node.id));
    session.setTrust(trustIn(snapshot));
    keys.sendTo(session);
    this.#components.images.providers.markDirty();
    updates.markNode(node.id);
    updates.markSession(node.id);
    log.info("session open", { nodeID: node.id, addr: addresses.addr, version });
    diagnosis.noteSession(node.id, accepted.remoteAddress);
    if (!isNew) await stateWriter.setReachable(node.id, report);
  }

  /** The session's node, if it is a member. Otherwise the session ends. */
  #admit(session: NodeSession, { identity }: AcceptedStream): Node | undefined {
    const { log, store } = this.#components;
    try {
      const node = memberOf(store.view(), identity);
      // The node's daemon ended before it had removed all tasks. This answer makes it remove the rest.
      if (nodeStateOf(node).kind === "left")
        throw new ForbiddenError(`node ${node.id} has left the cluster`);
      return node;
    } catch (error) {
      log.warn("session refused", { nodeID: session.nodeID, error });
      session.remove(messageOf(error));
      return undefined;
    }
  }

  /**
   * Whether another host has a live session with the same certificate, as after cloning a host. The connected host
   * keeps its session. Otherwise each host would take the session from the other every few seconds, and their tasks
   * would end or run twice.
   */
  async #isCopy(session: NodeSession): Promise<boolean> {
    const { clock, diagnosis, heartbeats, sessions } = this.#components;
    const { nodeID, remoteAddress } = session;
    const present = sessions.get(nodeID);
    if (present === undefined || present.remoteAddress === remoteAddress) return false;
    present.answerHeartbeat({ ...heartbeats.answer(nodeID), nextMs: 0 });
    if (!(await within(clock, ANSWER_MS, present.nextFrame()))) return false;
    for (const addr of [remoteAddress, present.remoteAddress]) {
      diagnosis.noteSession(nodeID, addr);
    }
    session.fail(
      new ConflictError(
        `another host, ${present.remoteAddress}, goes by this node's certificate: run 'weft reset --force' on the copy, not on the original, and let it join`,
      ),
    );
    return true;
  }

  async #onReport(session: NodeSession, report: Report): Promise<void> {
    const { diagnosis, liveness, reports, updates } = this.#components;
    session.unacknowledged += 1;
    if (session.unacknowledged > REPORTS_UNACKNOWLEDGED_MAX) {
      throw new InvalidParameterError("more reports than a node may send unacknowledged");
    }
    if (report.appliedRevision !== undefined) {
      session.applied = Number(report.appliedRevision);
      updates.onConfirmed();
    }
    session.thumbprint = report.thumbprint ?? session.thumbprint;
    if (report.statuses.length > STATUSES_PER_REPORT_MAX) {
      throw new InvalidParameterError(
        `a report has at most ${STATUSES_PER_REPORT_MAX} statuses, not ${report.statuses.length}`,
      );
    }
    const { portProblems, peerProblems, description } = report;
    if (peerProblems !== undefined) {
      diagnosis.setProblems(session.nodeID, decodePeerProblems(peerProblems));
    }
    await reports.submit({
      nodeID: session.nodeID,
      ...decodeStatuses(report.statuses),
      ...defined({
        portProblems: portProblems && decodePortProblems(portProblems),
        description: description && { ...decodeDescription(description), version: session.version },
      }),
    });
    // A node sends its waiting statuses before it confirms a mesh.
    const isComplete =
      report.appliedRevision !== undefined && report.statuses.length < STATUSES_PER_REPORT_MAX;
    if (isComplete) liveness.reported(session.nodeID);
    session.acknowledge(report.sequence);
  }

  /** Limits a node's unwritten changes. If the disk is full, the node repeats them. */
  async #writing(session: NodeSession, write: () => Promise<void>): Promise<void> {
    if (session.unwritten >= UNWRITTEN_MAX) {
      throw new InvalidParameterError("more attachments than a node may request at once");
    }
    session.unwritten += 1;
    try {
      await write();
    } catch (error) {
      if (!isTemporary(error)) throw error;
    } finally {
      session.unwritten -= 1;
    }
  }

  async #onAttach(session: NodeSession, attach: Attach): Promise<void> {
    const { attachments, updates } = this.#components;
    const refusal = await attachments.ask(session.nodeID as NodeID, attach);
    if (refusal !== undefined) session.answerAttach(refusal);
    // The allocator may have finished before the request was registered.
    else updates.markSession(session.nodeID);
  }

  async #onLeave(session: NodeSession): Promise<void> {
    const { liveness, log, onGone, stateWriter } = this.#components;
    const { nodeID } = session;
    liveness.forget(nodeID);
    // Comes first, so that a late heartbeat does not revive the node.
    this.#forget(session);
    this.#components.relays.nodeGone(nodeID);
    log.info("node leaves", { nodeID });
    stateWriter.set(nodeID, { kind: "down", message: STATUS_MESSAGES.left });
    this.#releaseAttachments(nodeID);
    await stateWriter.idle();
    session.end();
    onGone();
  }

  onNodeRemoved(node: Node): void {
    const { diagnosis, liveness, onGone, sessions } = this.#components;
    const { id: nodeID } = node;
    liveness.forget(nodeID);
    diagnosis.forget(nodeID);
    this.#releaseAttachments(nodeID);
    const session = sessions.get(nodeID);
    if (session !== undefined) {
      session.remove(`node ${nodeID} was removed from the cluster`);
      this.#forget(session);
    }
    this.#components.relays.nodeGone(nodeID);
    // For a node that left, this happened when it left.
    if (nodeStateOf(node).kind !== "left") onGone();
  }

  /** Removes the containers of a departed node from the cluster's networks. */
  #releaseAttachments(nodeID: string): void {
    const { attachments, log } = this.#components;
    attachments.releaseAll(nodeID).catch((error: unknown) => {
      log.error("attachments of a departed node are not removed", { error });
    });
  }

  #onClosed(session: NodeSession): void {
    const { liveness, log, sessions } = this.#components;
    session.markEnded();
    this.#accepted.delete(session);
    if (sessions.get(session.nodeID) !== session) return;
    this.#forget(session);
    liveness.closed(session.nodeID);
    log.info("session closed", { nodeID: session.nodeID });
  }

  #forget(session: NodeSession): void {
    const { attachments, diagnosis, keys, logs, sessions, updates } = this.#components;
    if (sessions.get(session.nodeID) !== session) return;
    sessions.delete(session.nodeID);
    keys.check();
    diagnosis.closed(session.nodeID);
    attachments.forgetQuestions(session.nodeID);
    logs.sessionClosed(session.nodeID);
    this.#components.images.sessionClosed(session.nodeID);
    this.#components.relays.sessionClosed(session.nodeID);
    // Nothing waits for this node's confirmation any more.
    updates.markDirty();
  }
}

/** The node's version. `reported` is the version in the node's hello. Throws for an old release. */
function versionOfNode(reported: string): string {
  refuseOldRelease("node", reported);
  return plainText(reported.slice(0, VERSION_LENGTH_MAX));
}
