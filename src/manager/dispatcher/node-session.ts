/**
 * The manager's end of one node's session. It knows what the node has received, and sends the differences. NodeUpdates
 * decides what to send.
 */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import { newID } from "../../base/ids.ts";
import { VERSION } from "../../base/version.ts";
import type { Network, NodeRole } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { KernelQuestion } from "../../shared/mesh/kernel-mesh.ts";
import type { MeshTable, NetworkTable } from "../../shared/mesh/mesh-table.ts";
import type { TraceQuestion } from "../../shared/mesh/trace-result.ts";
import type {
  LogSubscription,
  TaskAssignment,
  TunnelKeys,
} from "../../shared/protocol/assignment.ts";
import {
  type AgentFrame,
  type HeartbeatAnswerSchema,
  type ManagerFrame,
  ManagerFrameSchema,
} from "../../shared/protocol/gen/weft_pb.ts";
import type { NodeCertificates } from "../../shared/protocol/host-certificates.ts";
import type { ImageUses } from "../../shared/protocol/image-keys.ts";
import type { ImageRequest, KeptImage } from "../../shared/protocol/image-transfer.ts";
import { toGrpcError } from "../../shared/protocol/rpc.ts";
import { encodeCertificates } from "../../shared/protocol/wire/certificates.ts";
import { encodeNetwork, encodeSubscription } from "../../shared/protocol/wire/objects.ts";
import { encodeTunnelKeys } from "../../shared/protocol/wire/tunnel-keys.ts";
import { assignmentFrames, type SentAssignments } from "./assignment-frames.ts";
import type { AttachedInit } from "./attachments.ts";
import type { ManagerAddress, Trust } from "./manager-facts.ts";
import {
  meshFrames,
  NOTHING_SENT,
  type Oversized,
  PreparedFrame,
  type SentMesh,
} from "./mesh/frames.ts";
import type { NodePayloads } from "./node-assignments.ts";

export type SessionStream = ServerDuplexStream<AgentFrame, ManagerFrame | PreparedFrame>;

/** The number of unread frames. At the bound the session ends, and the next one starts with complete sets. */
const UNREAD_FRAMES_MAX = 1_024;

type Kind = NonNullable<MessageInitShape<typeof ManagerFrameSchema>["kind"]>;
export type HeartbeatAnswer = MessageInitShape<typeof HeartbeatAnswerSchema>;

export interface NodeSessionInit {
  readonly nodeID: string;
  /** The connection's source address. */
  readonly remoteAddress: string;
  /** Destroys the connection of the stream. */
  readonly cutConnection: () => void;
  /** A slow node reads again and can get what it missed. */
  readonly onWritable: () => void;
  /** These services and tasks are too large for a message, so the node does not get them. */
  readonly onOversized: (oversized: readonly Oversized[]) => void;
}

export class NodeSession {
  readonly id: string = newID();
  readonly nodeID: string;
  readonly remoteAddress: string;
  /** The node's version of Weft, from its hello. */
  version = "";
  /** The endpoint revision that the node's kernel has confirmed in this session. */
  applied = 0;
  /** The ACME thumbprint that the node's proxy has. */
  thumbprint: string | undefined;
  /** Overlay networks that the node takes part in. NodeUpdates sets them. */
  overlayIDs: ReadonlySet<string> = new Set();
  /** The node's heartbeat is late, or the store still has it as away. It gets no updates meanwhile. */
  isBehind = false;
  /** The generation of the gossip's keys that the node has installed. */
  keysInstalled = 0;
  /** Received reports without an acknowledgement. */
  unacknowledged = 0;
  /** Changes of the node's attachments that are not written yet. */
  unwritten = 0;
  readonly #stream: SessionStream;
  readonly #cutConnection: () => void;
  readonly #onWritable: () => void;
  readonly #onOversized: NodeSessionInit["onOversized"];
  #sent: SentMesh | undefined;
  /** The revision of the last mesh with a change for this node. */
  #lastChangeRevision = 0;
  #meshSequence = 0;
  #assignments: SentAssignments | undefined;
  #assignmentsSequence = 0;
  #sentNetworks: string | undefined;
  #sentDevices: readonly string[] = [];
  #sentDirectories: readonly string[] = [];
  #sentKeys: TunnelKeys | undefined;
  #sentCertificates: NodeCertificates | undefined;
  #blocked = false;
  #ended = false;
  #awaitedFrame: PromiseWithResolvers<void> | undefined;

  constructor(stream: SessionStream, init: NodeSessionInit) {
    this.#stream = stream;
    this.nodeID = init.nodeID;
    this.remoteAddress = init.remoteAddress;
    this.#cutConnection = init.cutConnection;
    this.#onWritable = init.onWritable;
    this.#onOversized = init.onOversized;
    stream.on("drain", () => {
      if (!this.#blocked) return;
      this.#blocked = false;
      this.#onWritable();
    });
  }

  /** The node has sent a frame. */
  noteFrame(): void {
    this.#awaitedFrame?.resolve();
    this.#awaitedFrame = undefined;
  }

  /** Resolves with the node's next frame. */
  nextFrame(): Promise<void> {
    this.#awaitedFrame ??= Promise.withResolvers();
    return this.#awaitedFrame.promise;
  }

  welcome(role: NodeRole, managers: readonly ManagerAddress[], heartbeat: HeartbeatAnswer): void {
    const value = {
      sessionId: this.id,
      role,
      managers: { managers: [...managers] },
      heartbeat,
      version: VERSION,
    };
    this.#send({ case: "welcome", value });
  }

  answerHeartbeat(value: HeartbeatAnswer): void {
    this.#send({ case: "heartbeat", value });
  }

  acknowledge(sequence: number): void {
    this.unacknowledged -= 1;
    this.#send({ case: "ack", value: { sequence } });
  }

  setRole(role: NodeRole): void {
    this.#send({ case: "role", value: { role } });
  }

  setGossipKeys(keys: readonly Uint8Array[], generation: number): void {
    this.#send({ case: "gossipKeys", value: { keys: [...keys], generation } });
  }

  setTrust(value: Trust): void {
    this.#send({ case: "trust", value });
  }

  /** Sends the changes of the nodes' public keys. */
  syncTunnelKeys(keys: TunnelKeys): void {
    if (this.#blocked || this.#ended) return;
    for (const value of encodeTunnelKeys(this.#sentKeys, keys)) {
      this.#send({ case: "tunnelKeys", value });
    }
    this.#sentKeys = keys;
  }

  /** Sends the changes of the certificates. Call it before `syncMesh`, so that a new route has its certificate at once. */
  syncCertificates(certificates: NodeCertificates): void {
    if (this.#blocked || this.#ended) return;
    for (const value of encodeCertificates(this.#sentCertificates, certificates)) {
      this.#send({ case: "certificates", value });
    }
    this.#sentCertificates = certificates;
  }

  /** Sends the networks that the node shows its users, if they have changed. */
  syncNetworks(networks: readonly Network[]): void {
    const key = networks.map(({ id, version }) => `${id}@${version.index}`).join();
    if (key === this.#sentNetworks) return;
    this.#sentNetworks = key;
    this.#send({ case: "networks", value: { networks: networks.map(encodeNetwork) } });
  }

  /** Sends the volumes and bound paths for which tasks wait, if they have changed. */
  syncAwaitedDirectories(names: readonly string[]): void {
    if (!sameValue(names, this.#sentDirectories))
      this.#send({ case: "awaitedDirectories", value: { names: [...names] } });
    this.#sentDirectories = names;
  }

  /** Sends the devices that services name, if they have changed. */
  syncWantedDevices(paths: readonly string[]): void {
    if (!sameValue(paths, this.#sentDevices)) {
      this.#send({ case: "wantedDevices", value: { paths: [...paths] } });
    }
    this.#sentDevices = paths;
  }

  setManagers(managers: readonly ManagerAddress[]): void {
    this.#send({ case: "managers", value: { managers: [...managers] } });
  }

  subscribeLogs(subscription: LogSubscription): void {
    this.#send({ case: "subscribeLogs", value: encodeSubscription(subscription) });
  }

  askKernelMesh(question: number, what: KernelQuestion): void {
    const value = { question, trafficOnly: what !== "all", withHistory: what === "history" };
    this.#send({ case: "askKernelMesh", value });
  }

  askTrace(question: number, packet: TraceQuestion): void {
    const value = { question, packet: Buffer.from(JSON.stringify(packet)) };
    this.#send({ case: "askTrace", value });
  }

  askRelay(relayId: string, taskId: string, outlastsSession: boolean): void {
    this.#send({ case: "askRelay", value: { relayId, taskId, outlastsSession } });
  }

  endRelay(relayId: string): void {
    this.#send({ case: "endRelay", value: { relayId } });
  }

  keepImages(
    question: number,
    images: readonly KeptImage[],
    { ofReleases, needed }: ImageUses,
  ): void {
    const uses = { ofReleases: [...ofReleases], needed: [...needed] };
    this.#send({ case: "keepImages", value: { question, images: [...images], uses } });
  }

  askImage(transferId: string, { imageID, isFirst, layerKeys }: ImageRequest): void {
    const value = { transferId, imageId: imageID, isFirst, layerKeys: [...layerKeys] };
    this.#send({ case: "askImage", value });
  }

  askUsage(question: number): void {
    this.#send({ case: "askUsage", value: { question } });
  }

  listVolumes(question: number, stack: string, names: readonly string[]): void {
    this.#send({ case: "listVolumes", value: { question, stack, names: [...names] } });
  }

  deleteVolume(question: number, name: string): void {
    this.#send({ case: "deleteVolume", value: { question, name } });
  }

  answerAttach(value: AttachedInit): void {
    this.#send({ case: "attached", value });
  }

  unsubscribeLogs(subscriptionId: string): void {
    this.#send({ case: "unsubscribeLogs", value: { subscriptionId } });
  }

  /** The node has missed a frame. The next sync sends complete sets. */
  forgetSent(): void {
    this.#sent = undefined;
    this.#assignments = undefined;
    this.applied = 0;
  }

  /** The cluster does not know this node. It gets the reason, and the stream ends. */
  remove(reason: string): void {
    this.#send({ case: "removed", value: { reason } });
    this.end();
  }

  get isEnded(): boolean {
    return this.#ended;
  }

  /** The stream is over, and nothing more is written to it. */
  markEnded(): void {
    this.#ended = true;
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#stream.end();
  }

  /** Ends the session with an error. The node reconnects. */
  fail(error: unknown): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#stream.emit("error", toGrpcError(error));
  }

  /** Drops the connection: the node does not answer, does not read, or has a newer one. */
  cut(): void {
    this.#ended = true;
    this.#cutConnection();
  }

  /** Sends the changes of the mesh. A slow node gets the newest mesh when it reads again. */
  syncMesh(mesh: MeshTable): void {
    if (this.#blocked || this.#ended) return;
    const overlays = this.#overlaysOf(mesh);
    const { frames, oversized } = meshFrames(this.#sent ?? NOTHING_SENT, { mesh, overlays });
    this.#onOversized(oversized);
    this.#sent = { mesh, overlays };
    if (frames.length > 0) this.#lastChangeRevision = mesh.revision;
    for (const kind of frames) this.#write(new PreparedFrame(kind, ++this.#meshSequence));
  }

  /** The newest mesh that the node has confirmed. */
  get confirmed(): number {
    return this.newestAt(this.applied);
  }

  /** The newest mesh that the node's kernel has at this revision. Changes that do not concern the node are not sent to it. */
  newestAt(revision: number): number {
    const hasAll = this.#sent !== undefined && revision >= this.#lastChangeRevision;
    return hasAll ? Math.max(revision, this.#sent?.mesh.revision ?? 0) : revision;
  }

  #overlaysOf(mesh: MeshTable): SentMesh["overlays"] {
    const overlays = new Map<string, NetworkTable>();
    for (const networkID of this.overlayIDs) {
      const table = mesh.networks.get(networkID);
      if (table !== undefined) overlays.set(networkID, table);
    }
    return overlays;
  }

  /**
   * Sends the changes of the node's tasks. Call it after `syncMesh`, so that the node stops forwarding to a task before the
   * task stops.
   */
  syncAssignments(tasks: ReadonlyMap<string, TaskAssignment>, payloads: NodePayloads): void {
    if (this.#blocked || this.#ended) return;
    const { frames, oversized } = assignmentFrames(this.#assignments, { tasks, ...payloads });
    this.#onOversized(oversized);
    this.#assignments = { tasks, ...payloads };
    for (const value of frames) {
      const sequence = ++this.#assignmentsSequence;
      this.#write(create(ManagerFrameSchema, { kind: { case: "assignments", value }, sequence }));
    }
  }

  #send(kind: Kind): void {
    this.#write(create(ManagerFrameSchema, { kind }));
  }

  #write(frame: ManagerFrame | PreparedFrame): void {
    if (this.#ended) return;
    if (this.#stream.writableLength > UNREAD_FRAMES_MAX) this.cut();
    else if (!this.#stream.write(frame)) this.#blocked = true;
  }
}
